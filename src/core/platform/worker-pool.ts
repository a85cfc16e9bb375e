/**
 * Runs `work` for each item in order, at most `concurrency` at a time. After a failure it starts no further
 * item, waits for the running ones, and throws the first error. No work therefore outlives the call.
 *
 * @param onFailure is called with each error as it occurs, so that the caller can interrupt the running items
 */
export async function forEachConcurrently<T>(
  items: readonly T[],
  concurrency: number,
  work: (item: T) => Promise<void>,
  onFailure?: (error: unknown) => void,
): Promise<void> {
  const errors: unknown[] = [];
  let next = 0;
  const worker = async (): Promise<void> => {
    try {
      while (errors.length === 0 && next < items.length) await work(items[next++] as T);
    } catch (error) {
      errors.push(error);
      onFailure?.(error);
    }
  };
  await Promise.all(Array.from({ length: concurrency }, worker));
  if (errors.length > 0) throw errors[0];
}
