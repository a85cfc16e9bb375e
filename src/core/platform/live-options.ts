/** Builds options whose values can change while a component runs. A spread would copy the current values instead. */

/** Returns a copy of `fixed` with a getter for each function in `getters`. */
export function withGetters<Fixed extends object, Live extends object>(
  fixed: Fixed,
  getters: { readonly [Key in keyof Live]: () => Live[Key] },
): Fixed & Readonly<Live> {
  const options = { ...fixed };
  for (const [key, get] of Object.entries<() => unknown>(getters))
    Object.defineProperty(options, key, { get, enumerable: true, configurable: true });
  return options as Fixed & Live;
}

/** Like `{ ...defaults, ...given }`, but the getters of `given` stay getters. */
export const withDefaults = <Options extends object>(
  defaults: Options,
  given: Partial<Options> = {},
): Options =>
  Object.defineProperties({ ...defaults }, Object.getOwnPropertyDescriptors(given) as PropertyDescriptorMap);
