/**
 * Returns the original of a global that a test may have replaced by a fake, so that a cluster or client in
 * the process of a test goes on in real time. Modules take hold of timers and clocks as they are loaded. If
 * the fakes were there first, those of @sinonjs/fake-timers (Jest's, Vitest's and Sinon's) still keep the
 * original.
 */
export function genuine<T extends object>(name: string, value: T): T {
  const { clock } = value as { readonly clock?: Readonly<Record<string, T | undefined>> };
  return clock?.[`_${name}`] ?? value;
}
