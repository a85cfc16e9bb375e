/** Connects the commands to the cluster's schema registry. */

import type { JsonContext } from '../core/client/json-options.ts';
import { registryTokens } from '../schemas/serdes/registry-tokens.ts';
import type { TypedSchemas } from '../schemas/serdes/typed.ts';
import { tokenReader } from './credentials.ts';

/** Returns the registry URLs of the bootstrap nodes, with the credentials from the environment. */
export function registryUrl(bootstrap: string): string {
  const { ODRADEK_USER: user, ODRADEK_PASSWORD: password = '' } = process.env;
  const login = user ? `${encodeURIComponent(user)}:${encodeURIComponent(password)}@` : '';
  const urls = bootstrap.split(',').map((url) =>
    url
      .trim()
      .replace(/^ws(s?):\/\//, `http$1://${login}`)
      .replace(/\/$/, ''),
  );
  const registry = urls.map((url) => `${url}/registry`).join(',');
  const token = user ? undefined : tokenReader(process.env);
  if (token) registryTokens.set(registry, token);
  return registry;
}

/**
 * Returns a registry client that encodes and decodes values. It is imported on demand, because the schema
 * codecs take longer to load than most commands take to run.
 */
export async function typedSchemas(
  bootstrap: string,
  context: string | undefined,
  client?: JsonContext,
): Promise<TypedSchemas> {
  const typed = await import('../schemas/serdes/typed.ts');
  return new typed.TypedSchemas(registryUrl(bootstrap), context, client);
}
