/** The boolean spellings of YAML 1.1, which are still in common use. */
const BOOLEANS = new Map([
  ...['true', 'yes', 'on'].map((text) => [text, true] as const),
  ...['false', 'no', 'off'].map((text) => [text, false] as const),
]);

export const booleanOf = (text: string): boolean | undefined => BOOLEANS.get(text.toLowerCase());
