/** The Avro union branch of each decoded object. A WeakMap avoids adding a property to the object. */

/** It is created on demand, so that a program without such unions pays for no lookups. */
let branches: WeakMap<object, string> | undefined;

export function rememberBranch<T>(value: T, name: string): T {
  if (typeof value !== 'object' || value === null) return value;
  branches ??= new WeakMap();
  branches.set(value, name);
  return value;
}

/**
 * Returns the full name of the union branch that a decoded object was written as. It is defined only for
 * unions with several record or map types. Serializing the same object again keeps that branch.
 */
export const avroBranch = (value: object): string | undefined => branches?.get(value);
