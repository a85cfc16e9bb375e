/**
 * The table that `keyBy` makes. Rows from several tasks can claim one key, at least while two rows swap their keys.
 * All claims are kept and the smallest old key wins, so the result does not depend on their order of arrival.
 */

import { firstIndex } from '../../core/platform/binary-search.ts';
import { copy, encodeState } from '../state/codec.ts';
import { INTERNAL_IDS } from '../state/keys.ts';
import type { Store } from '../state/store.ts';
import type { TaskContext } from '../topology/context.ts';
import type { Operator } from '../topology/node.ts';

/** A row, after its old key and the task that has it. */
export type Claim = readonly [claimant: string, value: unknown];

export const claimOf = (value: unknown, id: string, partition: number): Claim => [
  `${id}\0${partition}`,
  value,
];

export const claimedValue = (claim: unknown): unknown => copy((claim as Claim)[1]);

const WAITING = { from: `${INTERNAL_IDS.from}claim[`, to: `${INTERNAL_IDS.from}claim\\` };
/** The approximate memory of a waiting claim in the index, without its keys. */
const CLAIM_BYTES = 120;
/** The number of duplicate keys that can wait to be reported. */
const SUSPECTS_MAX = 1_000;

const rowIdOf = (key: string, claimant: string): string =>
  WAITING.from + JSON.stringify([key, claimant]).slice(1);

/** The claims that have lost, each in a row of its own. */
class WaitingClaims {
  bytes = 0;
  readonly #store: Store;
  /** The sorted claimants of each key. */
  readonly #claimants = new Map<string, string[]>();

  constructor(context: TaskContext, name: string) {
    this.#store = context.store(name);
    context.indexes.push({ store: name, index: this, chargedBytes: 0 });
    for (const [id] of context.host.backend(name).range(WAITING.from, WAITING.to, Number.POSITIVE_INFINITY))
      this.#index(...(JSON.parse(id.slice(WAITING.from.length - 1)) as [string, string]), true);
  }

  has(key: string): boolean {
    return this.#claimants.has(key);
  }

  put(key: string, [claimant, value]: Claim, timestamp: number): void {
    this.#index(key, claimant, true);
    this.#store.set(rowIdOf(key, claimant), [timestamp, value]);
  }

  remove(key: string, claimant: string): void {
    this.#index(key, claimant, false);
    this.#store.set(rowIdOf(key, claimant), null);
  }

  takeFirst(key: string): Claim | null {
    const claimant = this.#claimants.get(key)?.[0];
    if (claimant === undefined) return null;
    const [, value] = this.#store.require(rowIdOf(key, claimant));
    this.remove(key, claimant);
    return [claimant, value];
  }

  #index(key: string, claimant: string, isWaiting: boolean): void {
    const claimants = this.#claimants.get(key) ?? [];
    const at = firstIndex(claimants, (other) => other >= claimant);
    if ((claimants[at] === claimant) === isWaiting) return;
    if (isWaiting) claimants.splice(at, 0, claimant);
    else claimants.splice(at, 1);
    if (claimants.length > 0) this.#claimants.set(key, claimants);
    else this.#claimants.delete(key);
    this.bytes += (isWaiting ? 1 : -1) * (CLAIM_BYTES + key.length + claimant.length);
  }
}

/** Returns a function that reports a duplicate key, unless changes that are already on their way resolve it. */
function duplicateReporter(
  context: TaskContext,
  name: string,
  waiting: WaitingClaims,
): (key: string) => void {
  const { host } = context;
  const route = context.time.routeTo().map(({ topic }) => ({ topic, isRemote: true }));
  const suspects = new Map<string, number>();
  context.on({
    save() {
      for (const [key, sinceMs] of suspects) {
        if (waiting.has(key) && !host.isCaughtUp(route, sinceMs)) return;
        suspects.delete(key);
        if (waiting.has(key)) host.dropped('duplicate-key', name);
      }
    },
  });
  return (key) => {
    if (suspects.size < SUSPECTS_MAX && !suspects.has(key)) suspects.set(key, host.wallMs());
  };
}

/** The input is the `[added, removed]` claims of an exit. */
export function rekeyed(name: string): Operator {
  return (context, emit) => {
    const store = context.store<Claim>(name);
    const waiting = new WaitingClaims(context, name);
    const suspect = duplicateReporter(context, name, waiting);
    return [
      (id, change, timestamp) => {
        const key = id as string;
        const [added, removed] = change as (Claim | null)[];
        const [claimant] = (added ?? removed) as Claim;
        const old = store.get(key);
        if (old && old[1][0] !== claimant) {
          if (!added) return waiting.remove(key, claimant);
          if (!removed) suspect(key);
          if (old[1][0] < claimant) return waiting.put(key, added, timestamp);
          waiting.put(key, old[1], old[0]);
        }
        const winner = added ?? waiting.takeFirst(key);
        store.set(key, winner && [timestamp, winner]);
        if (encodeState(winner?.[1] ?? null) === encodeState(old?.[1][1] ?? null)) return;
        emit(key, winner && claimedValue(winner), timestamp, old && claimedValue(old[1]), old?.[0]);
      },
    ];
  };
}
