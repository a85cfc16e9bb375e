/** True for an object literal or a result of `JSON.parse`, unlike an array or an instance of a class. */
export const isPlainObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' &&
  value !== null &&
  [Object.prototype, null].includes(Object.getPrototypeOf(value));

/** True for an instance that has private fields and no enumerable property, which JSON would turn into `{}`. */
export function hasOnlyPrivateFields(value: object): boolean {
  if (Object.keys(value).length > 0) return false;
  let source = '';
  for (let type = value.constructor; typeof type === 'function'; type = Object.getPrototypeOf(type))
    source += type;
  // The private fields of a base class may be only its bookkeeping, unless getters show them.
  return PRIVATE_FIELD.test(/\bget \w+\(/.test(source) ? source : `${value.constructor}`);
}

const PRIVATE_FIELD = /this\.#\w+\b(?!\()/;
