import type { OdradekNode } from '../../src/node/odradek-node.ts';
import type { ClusterNode, SimCluster } from '../cluster/sim-cluster.ts';
import { LOG_MESSAGE } from '../log-messages.ts';
import type { Plan } from '../plans/plan.ts';
import type { Incarnation } from '../sim/event.ts';
import type { SimLogLine } from '../sim/timeline.ts';
import type { Invariant } from './invariant.ts';
import { InvariantViolation } from './violation.ts';

/** Faults that leave the network and the timing unaffected. */
const CALM: ReadonlySet<string> = new Set(['kill', 'stop', 'killClient']);
/** A node that started more recently than this may still be catching up. */
const STEADY_MS = 1500;

/**
 * Checks that a controller that shuts down gracefully transfers leadership on the first attempt, although the
 * other voters still get its heartbeats (KAFKA-20895). Applies only if all voters are healthy and the plan
 * has only kills and shutdowns.
 */
export class Handovers implements Invariant {
  readonly #cluster: SimCluster;
  readonly #isCalm: boolean;
  /** The voters that were healthy when each node began its leadership transfer. */
  readonly #asked = new Map<string, readonly Incarnation[]>();
  readonly #sinceMs = new WeakMap<Incarnation, number>();
  #violation: InvariantViolation | undefined;

  constructor(cluster: SimCluster, { steps }: Plan) {
    this.#cluster = cluster;
    this.#isCalm = steps.every(({ fault }) => CALM.has(fault.kind));
    cluster.world.onLogLine.push((line) => this.#onLine(line));
  }

  attach({ machine }: ClusterNode): void {
    this.#sinceMs.set(machine.incarnation, this.#cluster.world.nowMs);
  }

  check(_: ClusterNode, __: OdradekNode): void {
    if (this.#violation) throw this.#violation;
  }

  #onLine({ node, message, atMs }: SimLogLine): void {
    if (!this.#isCalm) return;
    if (message === LOG_MESSAGE.shutdownTransfer) this.#asked.set(node, this.#others(node, atMs));
    if (message !== LOG_MESSAGE.transferFailed) return;
    const asked = this.#asked.get(node) ?? [];
    const voters = this.#cluster.nodes.find(({ machine }) => machine.name === node)?.node?.raft.voters ?? [];
    if (asked.length === voters.length - 1 && asked.every(({ alive }) => alive))
      this.#violation = new InvariantViolation(
        'handover found no successor',
        `${node}, of ${voters.length} voters`,
      );
  }

  #others(name: string, atMs: number): Incarnation[] {
    return this.#cluster.nodes.flatMap(({ machine: { name: other, incarnation }, node }) => {
      const isSteady = atMs - (this.#sinceMs.get(incarnation) ?? atMs) >= STEADY_MS;
      return other !== name && node?.raft.isVoter && incarnation.alive && isSteady ? [incarnation] : [];
    });
  }
}
