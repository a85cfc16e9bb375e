/**
 * Removes records from the start of one log, for retention and for the erasure deadline. `retention.ts` and
 * `log-erasure.ts` decide what is due. This class rolls, drops and trims the segments accordingly.
 */

import { isTimeAgreed } from '../../../platform/time/agreed-time.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import type { LogGaps } from '../corruption/gaps.ts';
import type { LogFiles } from '../files/log-files.ts';
import type { KeyIndex } from '../keys/key-index.ts';
import type { LogContext } from '../log-context.ts';
import type { LogState } from '../log-state.ts';
import type { LogReader } from '../reading/log-reader.ts';
import type { Throttle } from '../segments/segment-walk.ts';
import { EpochRepair } from '../tiers/epoch-repair.ts';
import type { LogTiers } from '../tiers/log-tiers.ts';
import type { LogFlusher } from '../writing/group-commit.ts';
import type { LogWriter } from '../writing/log-writer.ts';
import {
  dateCopiedRecords,
  dueDeletedOffset,
  mustRollToErase,
  type Obstacles,
  observeErasure,
  overdueReason,
} from './log-erasure.ts';
import { expiredSegments } from './retention.ts';
import { SegmentTrimmer } from './segment-trimmer.ts';

/** The part of `PartitionLog` that retention uses. */
interface RetainedLog {
  readonly topicId: string;
  readonly partition: number;
  readonly name: string;
  readonly writer: LogWriter;
  readonly flusher: LogFlusher;
  readonly keys: KeyIndex;
  readonly tiers: LogTiers;
  readonly gaps: LogGaps;
  readonly logStartOffset: number;
  readonly isTruncating: boolean;
  readonly overridesHolds: boolean;
  decidesRetention(): boolean;
}

export class LogRetention {
  readonly #log: RetainedLog;
  readonly #state: LogState;
  readonly #reader: LogReader;
  readonly #context: LogContext;
  readonly #isClosed: () => boolean;
  readonly #trimmer: SegmentTrimmer;
  readonly #epochRepair: EpochRepair;

  constructor(
    log: RetainedLog,
    state: LogState,
    files: LogFiles,
    reader: LogReader,
    context: LogContext,
    isClosed: () => boolean,
  ) {
    this.#log = log;
    this.#state = state;
    this.#reader = reader;
    this.#context = context;
    this.#isClosed = isClosed;
    const trimmed = {
      name: log.name,
      isClosed,
      retention: () => this.#localRetention(),
      requestFlush: () => log.flusher.request(),
    };
    this.#trimmer = new SegmentTrimmer(trimmed, state, files, reader, log.writer, context);
    this.#epochRepair = new EpochRepair(log.name, state, log.tiers, context, isClosed);
  }

  /**
   * Applies time-based and size-based retention once. `isStopping` cancels the copy of a segment's tail. Unless
   * `nowWallMs` is an agreed time, nothing expires by age.
   */
  async apply(
    nowWallMs: number,
    isStopping: () => boolean = () => false,
    isAgreed = isTimeAgreed(this.#context.clock),
  ): Promise<void> {
    const state = this.#state;
    const { name, tiers, flusher, keys, gaps } = this.#log;
    const dateOf = isAgreed ? this.#context.dates.at(nowWallMs) : undefined;
    if (dateOf) state.producers.expire(nowWallMs - this.#context.limits.producerExpirationMs, dateOf);
    if (state.failed !== undefined || this.#isPaused) return;
    const rules = tiers.localRetention().config;
    if (rules.retentionMs >= 0) {
      await this.#reader.loadCreationTime();
      await this.#reader.loadTimestamps(nowWallMs, rules);
    }
    if (this.#isPaused) return;
    if (state.rollIfPartlyDeleted(nowWallMs)) flusher.request();
    if (tiers.rollIfPastLocalRetention(nowWallMs)) flusher.request();
    tiers.followRemoteStart();
    this.#epochRepair.startIfDue();
    const { config, endOffset } = this.#localRetention();
    const segments = state.expire(
      nowWallMs,
      isAgreed ? config : { ...config, retentionMs: -1 },
      endOffset,
      dateOf,
    );
    if (segments > 0) {
      const { logStartOffset: offset } = state;
      this.#context.logger.info({ name, offset, segments }, 'Deleting segments past retention');
      this.#context.events.deletedSegments.add(segments);
      flusher.request();
    }
    state.dropBelowStart();
    if (state.dropped.length > 0) await this.deleteDropped();
    else if (keys.isEnabled) await keys.removeStale();
    if (await this.#trimmer.run(nowWallMs, isStopping)) {
      keys.onChange();
      await this.deleteDropped();
    }
    if (gaps.affectsReads) await gaps.dropExpired(state.logStartOffset);
  }

  /** The offset from which retention keeps the records, whatever their age and size. */
  get neededOffset(): number | undefined {
    return this.#context.neededOffset(this.#log.topicId, this.#log.partition);
  }

  /** Returns the offset below which records would be deleted if retention were `fraction` of its configured value. */
  async expiringOffset(nowWallMs: number, fraction: number): Promise<number> {
    if (this.#isClosed())
      throw new KafkaError('NOT_LEADER_OR_FOLLOWER', `the log ${this.#log.name} is closed`);
    const { config } = this.#state;
    const { tiers } = this.#log;
    // A limit of -1 stays negative, which means unlimited.
    const retentionMs = config.retentionMs * fraction;
    const shortened = { ...config, retentionMs, retentionBytes: config.retentionBytes * fraction };
    const { remote } = tiers;
    if (remote) return tiers.expiringOffset(remote, shortened, nowWallMs);
    if (retentionMs >= 0 && !this.#log.isTruncating) await this.#reader.loadTimestamps(nowWallMs, shortened);
    const { segments, gapFiles } = this.#state;
    const expired = expiredSegments(segments, shortened, this.#state.highWatermark, nowWallMs, gapFiles.gap);
    const kept = segments.slice(expired.length);
    const first = this.#log.isTruncating
      ? undefined
      : await this.#trimmer.plan(kept, shortened, this.#state.highWatermark);
    return first?.offset ?? expired.at(-1)?.endOffset ?? this.#log.logStartOffset;
  }

  /** Dates what waits for erasure, and closes the segment that compaction needs for it. */
  observeErasure(nowWallMs: number): void {
    const state = this.#state;
    if (!state.config.erasure || this.#isPaused) return;
    const { baseOffset } = state.dropped[0] ?? state.segments[0] ?? state.active;
    const doneOffset = Math.min(
      baseOffset,
      this.#log.tiers.remote?.storedOffset ?? baseOffset,
      this.#log.keys.firstRemoteOffset ?? baseOffset,
      this.#log.gaps.originalOffset ?? baseOffset,
    );
    observeErasure(state, { doneOffset, endOffset: this.#log.logStartOffset }, nowWallMs);
    if (state.failed !== undefined) return;
    if (mustRollToErase(state)) this.#roll(nowWallMs);
    // Compaction waits for the snapshots that recovery has queued, and only a flush writes them.
    else if (state.rolled.length > 0) this.#log.flusher.request();
  }

  /** Dates records that this replica has just appended, and that the other replicas had committed before. */
  dateCopiedRecords(records: Uint8Array): void {
    dateCopiedRecords(this.#state, records, this.#context.clock.wallMs());
  }

  /** Returns the offset below which the erasure deadline requires deleted records to leave both tiers now. */
  dueDeletedOffset(nowWallMs: number): number {
    return dueDeletedOffset(this.#state, nowWallMs);
  }

  /** Removes the records below the log start from the disk, if some of them are due. */
  async eraseDeleted(nowWallMs: number, isStopping: () => boolean, throttle: Throttle): Promise<void> {
    const state = this.#state;
    if (state.failed !== undefined || this.#isPaused) return;
    const dueOffset = this.dueDeletedOffset(nowWallMs);
    if (state.active.baseOffset < dueOffset && state.active.sizeBytes > 0) this.#roll(nowWallMs);
    state.dropBelowStart();
    if (state.dropped.length > 0) await this.deleteDropped();
    const isDue = (state.segments[0] ?? state.active).baseOffset < dueOffset;
    if (isDue && (await this.#trimmer.erase(nowWallMs, isStopping, throttle))) {
      this.#log.keys.onChange();
      await this.deleteDropped();
    }
    if (this.#log.keys.isEnabled) await this.#log.keys.removeStale(dueOffset);
  }

  /** Returns why the log has missed the erasure deadline, if it has. */
  overdueErasure(
    nowWallMs: number,
    others: () => Omit<Obstacles, 'hasGaps' | 'hasDeletedObjects'>,
  ): string | undefined {
    return overdueReason(this.#state, nowWallMs, () => {
      const found = others();
      const { gaps, tiers, logStartOffset } = this.#log;
      return {
        ...found,
        lacksSpace: found.lacksSpace || this.#trimmer.lacksSpace,
        hasGaps: gaps.salvaged.length > 0,
        hasDeletedObjects: (tiers.remote?.storedOffset ?? logStartOffset) < logStartOffset,
      };
    });
  }

  /** Deletes the files of the segments that have left the log. */
  async deleteDropped(): Promise<void> {
    // The key index goes first, to free the space that the next steps need on a full disk.
    if (this.#log.keys.isEnabled) await this.#log.keys.removeStale();
    await this.#log.writer.deleteDropped();
  }

  /** Resolves when no trim is running. */
  idle(): Promise<void> {
    return this.#trimmer.idle();
  }

  get #isPaused(): boolean {
    return this.#log.isTruncating || this.#isClosed();
  }

  #localRetention(): ReturnType<LogTiers['localRetention']> {
    if (!this.#log.decidesRetention()) return this.#log.tiers.localRetention(this.#state.logStartOffset);
    return this.#log.tiers.localRetention(
      !this.#log.overridesHolds && this.#context.isHeld(this.#log.topicId) ? 0 : this.neededOffset,
    );
  }

  #roll(nowWallMs: number): void {
    this.#state.roll(nowWallMs);
    this.#log.flusher.request();
    this.#log.keys.onChange();
  }
}
