import type { Anomaly, History, Transaction } from './history.ts';
import type { Versions } from './versions.ts';

/**
 * Checks that readers see all records of a transaction or none. This covers transactions with an unknown
 * outcome. The rules for sends cover the rest.
 */
export function tornTransactions(
  history: History,
  { sightings, hasFinalReaders, starts }: Versions,
): Anomaly[] {
  const anomalies: Anomaly[] = [];
  for (const operation of history) {
    if (!hasFinalReaders || operation.type !== 'transaction' || operation.outcome !== 'unknown') continue;
    const { process, writes } = operation;
    const seen = writes.find(({ value }) => sightings.get(value)?.isPolled);
    // Skip partitions whose log start offset advanced, since the record may have been deleted legitimately.
    const missing = writes.find(
      ({ partition, value }) => !sightings.get(value)?.isFinal && starts.last(partition) === 0,
    );
    if (seen === undefined || missing === undefined) continue;
    const message = `${process} wrote ${seen.value}, which was read, and ${missing.value}, which is not there in the end`;
    anomalies.push({ rule: 'torn transaction', message });
  }
  return anomalies;
}

/**
 * Finds dependency cycles among committed transactions: in write order alone (Adya's G0), or in write order
 * and reads together (G1c).
 */
export function cyclesOfTransactions(history: History, versions: Versions): Anomaly[] {
  const writers = writersIn(history, versions);
  const followers: Followers = new Map();
  addWriteOrder(followers, writers, versions);
  const writeCycle = cycleIn(followers);
  if (writeCycle.length > 0) return [{ rule: 'write cycle', message: textOf(writeCycle) }];
  for (const reader of new Set(writers.values()))
    for (const value of reader.reads) follows(followers, writers.get(value), reader);
  const cycle = cycleIn(followers);
  return cycle.length === 0 ? [] : [{ rule: 'circular information flow', message: textOf(cycle) }];
}

/** The dependency graph, which maps each transaction to its successors. */
type Followers = Map<Transaction, Set<Transaction>>;

function follows(followers: Followers, before: Transaction | undefined, after: Transaction): void {
  if (before === undefined || before === after) return;
  const known = followers.get(before);
  if (known) known.add(after);
  else followers.set(before, new Set([after]));
}

/** Maps each value to the committed transaction that wrote it. */
function writersIn(history: History, { sightings }: Versions): Map<string, Transaction> {
  const writers = new Map<string, Transaction>();
  for (const operation of history) {
    if (operation.type !== 'transaction' || operation.outcome === 'failed') continue;
    const isCommitted =
      operation.outcome === 'ok' || operation.writes.some(({ value }) => sightings.get(value)?.isPolled);
    if (isCommitted) for (const { value } of operation.writes) writers.set(value, operation);
  }
  return writers;
}

function addWriteOrder(
  followers: Followers,
  writers: ReadonlyMap<string, Transaction>,
  { orders }: Versions,
): void {
  if (writers.size === 0) return;
  for (const order of orders.values()) {
    let before: Transaction | undefined;
    for (const offset of order.offsets) {
      const writer = writers.get(order.valueAt(offset) ?? '');
      if (!writer?.isAlone) continue;
      follows(followers, before, writer);
      before = writer;
    }
  }
}

/** Returns one cycle, or an empty array if there is none. */
function cycleIn(followers: Followers): Transaction[] {
  const awaited = new Map<Transaction, number>();
  for (const after of followers.values())
    for (const each of after) awaited.set(each, (awaited.get(each) ?? 0) + 1);
  // Repeatedly remove transactions without predecessors. Only cycles and their successors remain.
  const free = [...followers.keys()].filter((each) => !awaited.has(each));
  for (const each of free)
    for (const after of followers.get(each) ?? []) {
      const left = (awaited.get(after) ?? 0) - 1;
      if (left > 0) awaited.set(after, left);
      else if (awaited.delete(after)) free.push(after);
    }
  const left = [...awaited.keys()];
  const path: Transaction[] = [];
  let at: Transaction | undefined = left[0];
  while (at !== undefined && !path.includes(at)) {
    const after: Transaction = at;
    path.unshift(after);
    at = left.find((each) => followers.get(each)?.has(after));
  }
  return at === undefined ? [] : path.slice(0, path.indexOf(at) + 1);
}

const textOf = (cycle: readonly Transaction[]): string =>
  cycle.map(({ process, writes }) => `${process} (wrote ${writes[0]?.value})`).join(', then ');
