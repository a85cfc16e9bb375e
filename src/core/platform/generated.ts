/**
 * Evaluates the function body `source` with the variables in `named`. Returns undefined under
 * --disallow-code-generation-from-strings. Browser bundles must not import it, because a Content Security Policy
 * reports every attempt.
 */
export function generated<T>(source: string, named: Readonly<Record<string, unknown>>): T | undefined {
  try {
    return new Function(...Object.keys(named), source)(...Object.values(named)) as T;
  } catch {
    return undefined;
  }
}
