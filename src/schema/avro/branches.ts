/** Remembers the branch of a union that an object was read as. A property would change the object's shape. */

const branches = new WeakMap<object, string>();

export function rememberBranch<T>(value: T, name: string): T {
  if (typeof value === 'object' && value !== null) branches.set(value, name);
  return value;
}

/**
 * The full name of the record type that an object was written as, where a union has several record or map types.
 * Writing the same object again keeps that branch.
 */
export const avroBranch = (value: object): string | undefined => branches.get(value);
