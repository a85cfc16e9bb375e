/** Returns all pairs of elements that are not adjacent in a ring. */
export function strangersInRing<T>(ring: readonly T[]): [T, T][] {
  return ring.flatMap((one, index) =>
    ring
      .slice(index + 2)
      // The last element is adjacent to the first.
      .filter((_, further) => index > 0 || index + 2 + further < ring.length - 1)
      .map((other): [T, T] => [one, other]),
  );
}
