import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import type { SimCluster } from '../cluster/sim-cluster.ts';
import { LOG_MESSAGE } from '../log-messages.ts';
import type { SimLogLine } from '../sim/timeline.ts';
import type { Invariant } from './invariant.ts';
import type { RunningTime } from './running-time.ts';
import { InvariantViolation } from './violation.ts';

/** The maximum age of a pre-vote response. */
const PRE_VOTE_MS = 4000;

/**
 * Checks that no node starts an election that it cannot win (pre-vote, Raft thesis 9.6). A candidate has
 * passed a pre-vote, so it must have every entry that was committed before then.
 */
export class Candidates implements Invariant {
  readonly #cluster: SimCluster;
  readonly #time: RunningTime;
  /** The time at which each index was first seen committed. */
  readonly #commits: { readonly index: number; readonly atMs: number }[] = [];
  #longCommitted = 0;

  /** @param guard Runs a check and defers its error, which the node's code might otherwise catch. */
  constructor(cluster: SimCluster, time: RunningTime, guard: (check: () => void) => void) {
    this.#cluster = cluster;
    this.#time = time;
    cluster.world.onLogLine.push((line) => {
      if (line.message === LOG_MESSAGE.electionStarted) guard(() => this.#stands(line));
    });
  }

  onCommitted(_: MetadataImage, { index }: MetadataImage): void {
    this.#commits.push({ index, atMs: this.#cluster.world.nowMs });
  }

  #stands({ node, fields, atMs }: SimLogLine): void {
    const { lastIndex, transfer, epoch } = fields as { lastIndex: number; transfer: boolean; epoch: number };
    const member = this.#cluster.nodes.find(({ machine }) => machine.name === node);
    // A node that was paused recently may be acting on old pre-vote responses.
    if (transfer || !member || this.#time.steadyMs(member) < PRE_VOTE_MS) return;
    while ((this.#commits[0]?.atMs ?? atMs) < atMs - PRE_VOTE_MS)
      this.#longCommitted = this.#commits.shift()?.index ?? this.#longCommitted;
    if (lastIndex < this.#longCommitted)
      throw new InvariantViolation(
        'election started that cannot be won',
        `${node}, epoch ${epoch}: ${lastIndex} entries; ${PRE_VOTE_MS} ms ago ${this.#longCommitted} were committed`,
      );
  }
}
