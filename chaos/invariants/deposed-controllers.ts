import type { OdradekNode } from '../../src/node/odradek-node.ts';
import type { ClusterNode } from '../cluster/sim-cluster.ts';
import type { Invariant } from './invariant.ts';
import type { RunningTime } from './running-time.ts';
import { InvariantViolation } from './violation.ts';

/** Several times the check-quorum timeout, because responses in flight can delay a resignation. */
const RESIGNED_MS = 4000;

/**
 * Checks that a Raft leader resigns in bounded time once a newer leader exists (check-quorum, KAFKA-15489).
 * Its controller must also become inactive before it applies the new leader's entries, or it would mistake
 * them for its own.
 */
export class DeposedControllers implements Invariant {
  readonly #time: RunningTime;
  readonly #guard: (check: () => void) => void;
  #newestEpoch = 0;
  /** Nodes that still lead a stale epoch, with the running time at which this was first seen. */
  readonly #deposed = new Map<number, { readonly incarnation: number; readonly sinceMs: number }>();

  /** @param guard Runs a check and defers its error, which the node's code might otherwise catch. */
  constructor(time: RunningTime, guard: (check: () => void) => void) {
    this.#time = time;
    this.#guard = guard;
  }

  attach(member: ClusterNode, { store, controller, raft }: OdradekNode): void {
    store.subscribe((_, { index }) =>
      this.#guard(() => {
        if (!controller.active || raft.role === 'leader') return;
        throw new InvariantViolation(
          "deposed controller applies its successor's entries",
          `node ${member.id}, index ${index}, epoch ${raft.epoch}`,
        );
      }),
    );
  }

  check(member: ClusterNode, { raft }: OdradekNode): void {
    const { role, epoch } = raft;
    if (role !== 'leader' || epoch >= this.#newestEpoch) {
      if (role === 'leader') this.#newestEpoch = epoch;
      this.#deposed.delete(member.id);
      return;
    }
    const runningMs = this.#time.of(member);
    const { number: incarnation } = member.machine.incarnation;
    const known = this.#deposed.get(member.id);
    if (known?.incarnation !== incarnation) this.#deposed.set(member.id, { incarnation, sinceMs: runningMs });
    else if (runningMs - known.sinceMs > RESIGNED_MS)
      throw new InvariantViolation(
        'leader without a majority does not resign',
        `node ${member.id} leads epoch ${epoch}, ${RESIGNED_MS} ms after epoch ${this.#newestEpoch} began`,
      );
  }
}
