/** Combines concurrent calls into one, as a group commit does. */

interface Entry<Item, Result> {
  readonly item: Item;
  resolve(result: Result): void;
  reject(error: unknown): void;
}

/**
 * Returns a function that passes its item to `run`. While one run is in progress, items collect for the next. A run
 * therefore always begins after the calls that it serves.
 *
 * @param run Returns one result per item
 * @param weightOf The part of a run that an item fills, where 1 is a full run
 */
export function batched<Item, Result>(
  run: (items: Item[]) => Promise<Result[]>,
  weightOf: (item: Item) => number,
): (item: Item) => Promise<Result> {
  const queue: Entry<Item, Result>[] = [];
  let isRunning = false;
  const drain = async () => {
    isRunning = true;
    while (queue.length > 0) {
      let weight = 0;
      const end = queue.findIndex(({ item }, index) => {
        weight += weightOf(item);
        return weight > 1 && index > 0;
      });
      const entries = queue.splice(0, end < 0 ? queue.length : end);
      try {
        const results = await run(entries.map(({ item }) => item));
        for (const [index, { resolve }] of entries.entries()) resolve(results[index] as Result);
      } catch (error) {
        // A run fails only after its own retries, for which the queued items have waited as well.
        for (const { reject } of [...entries, ...queue.splice(0)]) reject(error);
      }
    }
    isRunning = false;
  };
  return (item) =>
    new Promise((resolve, reject) => {
      queue.push({ item, resolve, reject });
      if (!isRunning) void drain();
    });
}
