/** True for an object literal or a result of `JSON.parse`, unlike an array or an instance of a class. */
export const isPlainObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' &&
  value !== null &&
  [Object.prototype, null].includes(Object.getPrototypeOf(value));

/** True for an instance that has private fields and no enumerable property, which JSON would turn into `{}`. */
export const hasOnlyPrivateFields = (value: object): boolean =>
  Object.keys(value).length === 0 && `${value.constructor}`.includes('this.#');
