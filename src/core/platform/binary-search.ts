/**
 * Returns the index of the first item that satisfies `isReached`, or the length if none does. The items must be
 * sorted so that all later items satisfy it too.
 */
export function firstIndex<T>(
  items: ArrayLike<T>,
  isReached: (item: T) => boolean,
  length = items.length,
): number {
  let [low, high] = [0, length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isReached(items[middle] as T)) high = middle;
    else low = middle + 1;
  }
  return low;
}
