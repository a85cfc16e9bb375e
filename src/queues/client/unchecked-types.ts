/**
 * Types that released programs use in two ways, which only `any` satisfies together. The methods of `Queue` use the
 * checked forms. test/releases/programs has both uses of each.
 */
// biome-ignore-all lint/suspicious/noExplicitAny: see above

/** A `JobPriority` or a number. Programs assign a number to it, and also read it as a `JobPriority`. */
export type UncheckedPriority = any;

/**
 * Methods that handlers call without a check, and that a context built by a test may lack. The second part gives an
 * implementation the types of its parameters. Its `object` admits a mock whose type is derived from the first part.
 */
export type Omissible<Methods> = { readonly [Name in keyof Methods]?: any } & {
  readonly [Name in keyof Methods]?: Methods[Name] | object;
};
