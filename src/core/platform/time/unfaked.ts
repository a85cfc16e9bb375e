/**
 * Returns the original of a global that a test may have faked, so that in-process clusters and clients keep
 * running in real time. Modules capture timers and clocks at load time. If fakes were installed earlier, the
 * original is taken from @sinonjs/fake-timers, which Jest, Vitest and Sinon use.
 */
export function unfaked<T extends object>(name: string, value: T): T {
  const { clock } = value as { readonly clock?: Readonly<Record<string, T | undefined>> };
  return clock?.[`_${name}`] ?? value;
}
