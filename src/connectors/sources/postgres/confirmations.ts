/**
 * Confirms stored positions to the slot. It does so at once, unless `standbyMirror` makes it wait until the standby
 * cluster has them, or `walRetentionMs` until they are old enough.
 */

import { asError } from '../../../core/platform/as-error.ts';
import type { Sample } from '../../../core/platform/ports.ts';
import { nodeClock } from '../../../core/platform/time/clock.ts';
import { sleep } from '../../../core/platform/time/retry.ts';
import { nodeTimers } from '../../../core/platform/time/timers.ts';
import { DescribeStandbys } from '../../../mirrors/protocol/messages/standby.ts';
import { SOURCE_METRICS } from '../metrics.ts';
import type { Position } from '../state.ts';
import type { SourceContext } from '../writer.ts';
import type { ReplicationStream } from './replication.ts';
import { StandbyHold } from './standby-hold.ts';
import { WalRetention } from './wal-retention.ts';

/** A standby reports its cut about this often. */
const POLL_MS = 500;
/** A standby that has made no progress for this long is logged, and again after each such time. */
const STALLED_MS = 30_000;

export class Confirmations {
  readonly #context: SourceContext;
  readonly #stream: ReplicationStream;
  readonly #hold: StandbyHold | undefined;
  readonly #retention: WalRetention | undefined;
  #warnAtMs = nodeClock.monotonicMs() + STALLED_MS;
  #problem: string | undefined;

  constructor(
    context: SourceContext,
    stream: ReplicationStream,
    from: bigint,
    { retention }: Position,
    signal: AbortSignal,
  ) {
    const { name, standbyMirror, standbyWalBytesMax, walRetentionMs, walRetentionBytesMax } =
      context.settings;
    this.#context = context;
    this.#stream = stream;
    if (retention && walRetentionMs !== undefined) {
      this.#retention = new WalRetention(retention.checkpoints, from, walRetentionMs, walRetentionBytesMax);
      // An alert on an increase needs the zero before it.
      context.meter.counter(SOURCE_METRICS.earlyReleases, name).add(0);
    }
    if (standbyMirror === undefined) return;
    // At the start of a session, all retained WAL counts as held for the standby, which must not look like a release.
    this.#hold = new StandbyHold(from, Math.max(standbyWalBytesMax, retention ? walRetentionBytesMax : 0));
    void this.#followStandby(this.#hold, signal);
  }

  /** `offset` is that of the state record with this position. */
  onStored(lsn: bigint, offset: number): void {
    const { settings, logger, meter } = this.#context;
    const hold = this.#hold;
    const wasReleased = hold?.isReleased;
    hold?.onCommit({ lsn, offset });
    if (hold?.isReleased && !wasReleased)
      logger.error(
        { mirror: settings.standbyMirror, standbyWalBytesMax: settings.standbyWalBytesMax },
        'Releasing WAL that the standby cluster lacks. Until it has caught up, a forced promotion requires --resync',
      );
    const coveredSinceMs = this.#retention?.onStored(lsn, nodeClock.wallMs());
    if (coveredSinceMs !== undefined) {
      meter.counter(SOURCE_METRICS.earlyReleases, settings.name).add();
      logger.warn(
        {
          since: new Date(coveredSinceMs).toISOString(),
          walRetentionBytesMax: settings.walRetentionBytesMax,
        },
        'Releasing WAL before walRetentionMs. Restoring a backup from before this time requires --resync',
      );
    }
    this.#confirm(hold?.confirmable ?? lsn);
  }

  #confirm(lsn: bigint): void {
    const retained = this.#retention?.confirmable ?? lsn;
    this.#stream.confirm(retained < lsn ? retained : lsn);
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
      if (hold.confirmable > confirmable) this.#confirm(hold.confirmable);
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
