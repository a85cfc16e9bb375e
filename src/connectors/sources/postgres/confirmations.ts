/** Confirms stored positions to the slot: at once, or with `standbyMirror` once the standby cluster has them. */

import { asError } from '../../../platform/as-error.ts';
import type { Sample } from '../../../platform/ports.ts';
import { nodeClock } from '../../../platform/time/clock.ts';
import { sleep } from '../../../platform/time/retry.ts';
import { nodeTimers } from '../../../platform/time/timers.ts';
import { DescribeStandbys } from '../../../protocol/messages/standby.ts';
import { SOURCE_METRICS } from '../metrics.ts';
import type { SourceContext } from '../writer.ts';
import type { ReplicationStream } from './replication.ts';
import { StandbyHold } from './standby-hold.ts';

/** A standby reports its cut about this often. */
const POLL_MS = 500;
/** A standby that has made no progress for this long is logged, and again after each such time. */
const STALLED_MS = 30_000;

export class Confirmations {
  readonly #context: SourceContext;
  readonly #stream: ReplicationStream;
  readonly #hold: StandbyHold | undefined;
  #warnAtMs = nodeClock.monotonicMs() + STALLED_MS;
  #problem: string | undefined;

  constructor(context: SourceContext, stream: ReplicationStream, from: bigint, signal: AbortSignal) {
    const { standbyMirror, standbyWalBytesMax } = context.settings;
    this.#context = context;
    this.#stream = stream;
    if (standbyMirror === undefined) return;
    this.#hold = new StandbyHold(from, standbyWalBytesMax);
    void this.#followStandby(this.#hold, signal);
  }

  /** `offset` is that of the state record with this position. */
  onStored(lsn: bigint, offset: number): void {
    const { settings, logger } = this.#context;
    const hold = this.#hold;
    const wasReleased = hold?.isReleased;
    hold?.onCommit({ lsn, offset });
    if (hold?.isReleased && !wasReleased)
      logger.error(
        { mirror: settings.standbyMirror, standbyWalBytesMax: settings.standbyWalBytesMax },
        'Releasing WAL that the standby cluster lacks. Until it has caught up, a forced promotion requires --resync',
      );
    this.#stream.confirm(hold?.confirmable ?? lsn);
  }

  measure(sample: Sample): void {
    if (!this.#hold) return;
    const { name } = this.#context.settings;
    sample(SOURCE_METRICS.standbyHeldWal, this.#hold.heldBytes, name);
    sample(SOURCE_METRICS.standbyReleased, this.#hold.isReleased ? 1 : 0, name);
  }

  async #followStandby(hold: StandbyHold, signal: AbortSignal): Promise<void> {
    const { settings, logger } = this.#context;
    const mirror = settings.standbyMirror;
    while (!signal.aborted) {
      const { confirmable, isReleased, heldBytes } = hold;
      const offset = await this.#heldOffset().catch((error: unknown) => asError(error).message);
      if (signal.aborted) return;
      const problem = typeof offset === 'string' ? offset : undefined;
      if (typeof offset === 'number') hold.onCut(offset);
      if (isReleased && !hold.isReleased) logger.info({ mirror }, 'The standby cluster has caught up');
      const nowMs = nodeClock.monotonicMs();
      if (hold.confirmable > confirmable) this.#stream.confirm(hold.confirmable);
      if (hold.confirmable > confirmable || heldBytes === 0) this.#warnAtMs = nowMs + STALLED_MS;
      if (nowMs >= this.#warnAtMs || (problem !== undefined && this.#problem === undefined)) {
        const reason = problem ?? 'its cut does not advance';
        logger.warn({ mirror, heldBytes, reason }, 'The slot is waiting for the standby cluster');
        this.#warnAtMs = nowMs + STALLED_MS;
      }
      this.#problem = problem;
      await sleep(nodeTimers, POLL_MS, signal);
    }
  }

  /** Returns the offset of the state topic below which a forced promotion keeps every commit. */
  async #heldOffset(): Promise<number> {
    const { client, settings } = this.#context;
    const { standbyMirror, stateTopic } = settings;
    const { standbys } = await client
      .internalCluster()
      .sendHedged(DescribeStandbys, { topics: [{ name: stateTopic }] });
    const standby = standbys.find(({ name }) => name === standbyMirror);
    if (!standby)
      throw new Error(`no "odradek mirror run --standby --name ${standbyMirror}" copies this cluster`);
    const [topic] = standby.topics;
    if (!topic) throw new Error(`the standby does not select ${stateTopic}`);
    return topic.partitions.find(({ partition }) => partition === 0)?.stableOffset ?? 0;
  }
}
