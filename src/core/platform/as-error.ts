/** Like `instanceof Error`, which is false for the errors of Node.js itself when Jest runs this code in a VM context. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || {}.toString.call(value) === '[object Error]';
}

/** Converts a caught value to an Error, since JavaScript can throw any value. */
export function asError(thrown: unknown): Error {
  return isError(thrown) ? thrown : new Error(asText(thrown));
}

/** Like `String`, which throws for an object without a prototype. An application's error can have one in any field. */
export function asText(value: unknown): string {
  try {
    return String(value);
  } catch {
    return '[object Object]';
  }
}
