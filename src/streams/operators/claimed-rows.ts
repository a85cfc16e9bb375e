/**
 * A table whose rows can move between upstream tasks. The deletion at the old origin and the row from the new one
 * arrive in either order, so each origin has its own claim on the key, and the newest claim is the row.
 */

import { copy, encodeState } from '../state/codec.ts';
import { INTERNAL_IDS } from '../state/keys.ts';
import type { Row, Store } from '../state/store.ts';
import type { Emit, TaskContext } from '../topology/context.ts';

/** What the records of a row are ordered by, such as a record key or a foreign key. */
export type Origin = string | null;

/**
 * 1 if the row has left this origin for another, and -1 if it has come from another. While these add up to more than
 * 0, the row stays as it is without a claim, so that a move does not show as a deletion.
 */
export type Move = -1 | 0 | 1;

type Claim = readonly [origin: Origin, timestamp: number, value: unknown];
/** `origins` has the origin of the row itself, unless that has no claim. `older` is sorted by time. */
type Claims = readonly [origins: readonly Origin[], older: readonly Claim[], moves: number];
/** Other operators read the first two fields. A row that only the origin null claims has no third. */
type ClaimedRow = readonly [timestamp: number, value: unknown, claims?: Claims];

/** Holds the sum of the moves of a key without a row, while that is not 0. */
const MOVES_PREFIX = `${INTERNAL_IDS.from}/moves/`;

export class ClaimedRows {
  readonly #store: Store;
  readonly #emit: Emit;

  constructor(context: TaskContext, name: string, emit: Emit) {
    this.#store = context.store(name);
    this.#emit = emit;
  }

  /** Returns the value that an origin claims, or else the row. The caller must not change it. */
  valueOf(key: string, origin: Origin): unknown {
    const row = this.#store.get(key) as ClaimedRow | null;
    return row && (row[2]?.[1].find(([each]) => each === origin)?.[2] ?? row[1]);
  }

  /**
   * Replaces the claim of an origin, or withdraws it if `value` is null, and emits the row if it has changed.
   * Returns the row if it hides the new claim, because it is newer.
   */
  claim(key: string, origin: Origin, value: unknown, timestamp: number, move: Move = 0): Row | undefined {
    const store = this.#store;
    const old = store.get(key) as ClaimedRow | null;
    const movesOfAbsent = old ? undefined : (store.get(MOVES_PREFIX + key)?.[1] as number | undefined);
    const moves = (old?.[2]?.[2] ?? movesOfAbsent ?? 0) + move;
    const claims = claimsOf(old).filter(([each]) => each !== origin);
    if (value !== null) claims.push([origin, timestamp, copy(value)]);
    const newest = claims.sort((a, b) => a[1] - b[1]).pop();
    const next = newest ? newest[2] : moves > 0 && old ? old[1] : null;
    const before = old ? old[1] : null;
    const isSame =
      next === before || (next !== null && before !== null && encodeState(next) === encodeState(before));
    const time = isSame && old ? old[0] : Math.max(timestamp, old?.[0] ?? 0);

    if (next === null && moves !== 0) store.set(MOVES_PREFIX + key, [timestamp, moves]);
    else if (movesOfAbsent !== undefined) store.set(MOVES_PREFIX + key, null);
    const isPlain = newest?.[0] === null && claims.length === 0 && moves === 0;
    const row: ClaimedRow = isPlain ? [time, next] : [time, next, [newest ? [newest[0]] : [], claims, moves]];
    if (next !== null && (!isSame || hasOtherClaims(old, row))) store.set(key, row as Row);
    else if (next === null && old) store.set(key, null);

    if (!isSame) this.#emit(key, copy(next), time, copy(before), old?.[0]);
    return value !== null && newest?.[0] !== origin ? [time, next] : undefined;
  }
}

function claimsOf(row: ClaimedRow | null): Claim[] {
  if (!row) return [];
  const [timestamp, value, [origins, older] = [[null], []]] = row;
  return [...older, ...origins.map((origin): Claim => [origin, timestamp, value])];
}

const hasOtherClaims = (old: ClaimedRow | null, row: ClaimedRow): boolean =>
  encodeState(old?.[2] ?? null) !== encodeState(row[2] ?? null);
