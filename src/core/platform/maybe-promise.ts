/** Results that are usually available at once. Awaiting one would cost two promises and a microtask. */

export type MaybePromise<T> = T | Promise<T>;

/** `instanceof` would miss the promises of another realm, such as those of Node.js under Jest. */
export const isPromise = <T>(value: MaybePromise<T>): value is Promise<T> =>
  typeof (value as Partial<Promise<T>> | undefined)?.then === 'function';

/** Like `then`, but calls `next` synchronously if `value` is not a promise. */
export const andThen = <T, U>(
  value: MaybePromise<T>,
  next: (value: T) => MaybePromise<U>,
): MaybePromise<U> => (isPromise(value) ? value.then(next) : next(value));

/** Like `Promise.all`, but returns the same array if it holds no promise. */
export const allOf = <T>(values: MaybePromise<T>[]): MaybePromise<T[]> =>
  values.some(isPromise) ? Promise.all(values) : (values as T[]);
