/** Measures the moves of an operation. The measurements are not stored, so a new controller starts them again. */

import type { ClusterState } from './cluster-state.ts';
import { keyOf } from './machine.ts';
import type { Operation } from './operation.ts';
import type { ClusterOperation, CopyProgress } from './types.ts';

/** The time over which rates are averaged. */
const SMOOTHING_MS = 5_000;
const STALLED_MS = 60_000;

type Measured = Omit<CopyProgress, 'remainingMs'> & { readonly isMoving: boolean };

export class Progress {
  #id: number | undefined;
  #moves = new Map<string, Measured>();
  #measuredMs = 0;
  /** The time since which something has been moving. */
  #movingSinceMs = 0;
  #bytesPerSec = 0;
  #lackingBytesMin = Number.POSITIVE_INFINITY;
  #advancedMs = 0;

  /** True if no move has started or finished for a minute, and the bytes that they lack have not fallen. */
  get isStalled(): boolean {
    return this.#measuredMs - this.#advancedMs >= STALLED_MS;
  }

  measure({ id, moves }: Operation, { partitions }: ClusterState, nowMs: number): void {
    const before = id === this.#id ? this.#moves : new Map<string, Measured>();
    const countMoving = (all: typeof before) => [...all.values()].filter(({ isMoving }) => isMoving).length;
    const movingBefore = countMoving(before);
    if (movingBefore === 0) this.#movingSinceMs = nowMs;
    const elapsedMs = Math.max(1, nowMs - this.#measuredMs);
    const weight = Math.min(1, elapsedMs / Math.min(SMOOTHING_MS, nowMs - this.#movingSinceMs));
    const smoothed = (rate: number, bytes: number) => rate + weight * ((1000 * bytes) / elapsedMs - rate);
    const placed = new Map(partitions.map((each) => [keyOf(each), each]));
    let arrivedBytes = 0;
    let lackingBytes = 0;
    this.#moves = new Map();
    for (const move of moves) {
      const now = placed.get(keyOf(move));
      const last = before.get(keyOf(move));
      const isMoving = now?.original !== undefined;
      const copies = move.to.filter((node) => !move.from.includes(node)).length;
      const totalBytes = isMoving ? copies * now.sizeBytes : move.totalBytes;
      const copiedBytes = Math.max(0, totalBytes - (now?.lackingBytes ?? 0));
      const gainedBytes = last ? Math.max(0, copiedBytes - last.copiedBytes) : 0;
      arrivedBytes += gainedBytes;
      lackingBytes += totalBytes - copiedBytes;
      const bytesPerSec = smoothed(last?.bytesPerSec ?? 0, gainedBytes);
      this.#moves.set(keyOf(move), { isMoving, totalBytes, copiedBytes, bytesPerSec });
    }
    this.#bytesPerSec = smoothed(this.#bytesPerSec, arrivedBytes);
    const moving = countMoving(this.#moves);
    if (moving === 0 || moving !== movingBefore || lackingBytes < this.#lackingBytesMin) {
      this.#lackingBytesMin = lackingBytes;
      this.#advancedMs = nowMs;
    }
    this.#id = id;
    this.#measuredMs = nowMs;
  }

  describe(operation: Operation): ClusterOperation {
    const { id, goal, state, obstacle, warnings, startedMs, endedMs, previousState, moved, waiting } =
      operation;
    const measured = id === this.#id ? this.#moves : undefined;
    let totalBytes = moved.bytes + waiting.bytes;
    let copiedBytes = moved.bytes;
    const moves = operation.moves.flatMap((move) => {
      const unseen = { isMoving: true, totalBytes: move.totalBytes, copiedBytes: 0, bytesPerSec: 0 };
      const { isMoving, ...copy } = measured?.get(keyOf(move)) ?? unseen;
      totalBytes += copy.totalBytes;
      copiedBytes += copy.copiedBytes;
      return isMoving ? { ...move, ...withEstimate(copy) } : [];
    });
    const bytesPerSec = measured && moves.length > 0 ? this.#bytesPerSec : 0;
    return {
      id,
      kind: goal.kind,
      nodes: goal.nodes,
      state,
      obstacle,
      warnings,
      throttleBytesPerSec: goal.throttleBytesPerSec,
      startedMs,
      endedMs,
      previousState,
      totalPartitions: moved.partitions + operation.moves.length + waiting.partitions,
      movedPartitions: moved.partitions + operation.moves.length - moves.length,
      ...withEstimate({ totalBytes, copiedBytes, bytesPerSec }),
      moves,
    };
  }
}

function withEstimate({
  totalBytes,
  copiedBytes,
  bytesPerSec: exact,
}: Omit<CopyProgress, 'remainingMs'>): CopyProgress {
  const bytesPerSec = Math.round(exact);
  const estimateMs = Math.min(
    Number.MAX_SAFE_INTEGER,
    Math.ceil((1000 * (totalBytes - copiedBytes)) / bytesPerSec),
  );
  return { totalBytes, copiedBytes, bytesPerSec, remainingMs: bytesPerSec > 0 ? estimateMs : null };
}
