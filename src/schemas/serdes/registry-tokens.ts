/**
 * The bearer tokens of the CLI, by the exact `url` option of a registry. Commands and connector settings name a registry
 * by its URL, which can carry a password, but no token that is renewed.
 */
export const registryTokens: Map<string, () => string> = new Map();
