/** Decides when the leader of a tiered partition uploads, and applies the retention of both tiers together. */

import { isHeld } from '../../cluster/metadata/frozen-changes.ts';
import type { RemoteContent, RemoteEntry } from '../../cluster/metadata/sections/remote-logs.ts';
import { expiryTimeMs, isTimeAgreed } from '../../platform/time/agreed-time.ts';
import { backoffMs } from '../../platform/time/retry.ts';
import { AgedOffsets } from '../log/retention/aged-offsets.ts';
import type { TieringContext } from './context.ts';
import { segmentsWhere, startBySize, startByTime, summaryOf, trimmed, withoutDeleted } from './entry-tree.ts';
import { adoptLostReplacement } from './lost-replacement.ts';
import { type LedPartition, objectBytesOf, Upload, type UploadResources } from './upload.ts';

const BACKOFF_MS_MIN = 500;
const BACKOFF_MS_MAX = 30_000;

/** The background work for one tiered partition during one term of leadership. */
export class PartitionUploader {
  readonly led: LedPartition;
  readonly #context: TieringContext;
  readonly #aged: AgedOffsets;
  /** The records below `offset` have been waiting for their upload since `sinceMs`. */
  #waiting: { readonly offset: number; readonly sinceMs: number } | undefined;
  #hasSoughtReplacement = false;
  #failures = 0;
  #retryAtMs = Number.NEGATIVE_INFINITY;
  /** An erasure has its own backoff, so that an unreadable object does not stop the uploads. */
  #eraseAtMs = Number.NEGATIVE_INFINITY;

  constructor(context: TieringContext, led: LedPartition) {
    this.#context = context;
    this.#aged = new AgedOffsets(context.host.clock);
    this.led = led;
  }

  /** While this is true, a move of the fence could let the sweeper delete the only copy of live records. */
  get mayLackReplacement(): boolean {
    const { log, remote } = this.led;
    return (
      !this.#hasSoughtReplacement &&
      log.config.erasure !== undefined &&
      remote.mayLackUploads &&
      remote.state.entries.length > 0
    );
  }

  /** True if the last upload failed. */
  get isFailing(): boolean {
    return this.#failures > 0;
  }

  /** The time for which committed records have been waiting for their upload. */
  get lagMs(): number {
    return this.#waiting ? this.#context.host.clock.monotonicMs() - this.#waiting.sinceMs : 0;
  }

  /** Notes which records wait for their upload, and returns whether `upload` may have work. */
  poll(): boolean {
    const { log, remote } = this.led;
    const nowMs = this.#context.host.clock.monotonicMs();
    const { endOffset } = remote;
    if (this.mayLackReplacement) return nowMs >= this.#retryAtMs;
    if (log.highWatermark <= endOffset || (log.config.tiering?.isCopyDisabled && !this.#hasGap)) {
      this.#waiting = undefined;
      this.#failures = 0;
      return this.#mustErase;
    }
    if (!this.#waiting || this.#waiting.offset <= endOffset)
      this.#waiting = { offset: log.highWatermark, sinceMs: nowMs };
    return nowMs >= this.#retryAtMs;
  }

  /** Uploads one segment if one is due, and returns whether it did. After a failure, it backs off. */
  async upload(resources: UploadResources): Promise<boolean> {
    const { log, remote, leaderEpoch } = this.led;
    const { clock, random } = this.#context.host;
    if (!remote.isLedIn(leaderEpoch) || !this.poll()) return false;
    if (this.#mustErase && !this.mayLackReplacement) return this.#erase(resources);
    const fromOffset = remote.endOffset;
    try {
      const upload = new Upload(this.#context, this.led);
      if (this.mayLackReplacement) {
        await adoptLostReplacement(this.#context, this.led);
        this.#hasSoughtReplacement = true;
      } else if (this.#hasGap) await upload.closeGap();
      else {
        const endOffset = await this.#dueOffset(fromOffset);
        if (endOffset <= fromOffset) return false;
        await upload.copy(endOffset, resources);
      }
      this.#failures = 0;
      return true;
    } catch (error) {
      this.#context.crashOnBug(error);
      // A new leader, or DeleteRecords overtaking the upload, is no failure.
      if (!remote.isLedIn(leaderEpoch) || remote.startOffset > fromOffset) return false;
      const delayMs = backoffMs(++this.#failures, BACKOFF_MS_MIN, BACKOFF_MS_MAX);
      this.#retryAtMs = clock.monotonicMs() + delayMs * (0.5 + random.float() / 2);
      this.#context.failed('upload', { topicId: log.topicId, partition: log.partition }, error);
      return false;
    }
  }

  /** Moves the log start past the remote segments that have expired. The sweeper deletes their objects later. */
  async applyRetention(): Promise<void> {
    const { log, remote, leaderEpoch } = this.led;
    const { config, topicId, partition } = log;
    const { host } = this.#context;
    const { state } = remote;
    if (state.entries.length === 0 || !remote.isLedIn(leaderEpoch) || !log.tiers.continuesRemote) return;
    try {
      const expiredOffset = await this.#retainedOffset(state);
      const offset = Math.min(
        expiredOffset,
        Math.max(state.startOffset, log.retention.neededOffset ?? expiredOffset),
      );
      const [first] = await withoutDeleted(state.entries, offset, remote.childrenOf);
      await remote.commit(leaderEpoch, (current) => {
        if (isHeld(host.image(), topicId) || log.config !== config) return undefined;
        if (current.startOffset > offset) return undefined;
        const next = trimmed(current, offset, current.lastEpoch);
        const entries = next.entries.map((entry) => (entry.id === first?.id ? first : entry));
        const isSameSize = summaryOf(entries).sizeBytes === summaryOf(current.entries).sizeBytes;
        return offset === current.startOffset && isSameSize ? undefined : { ...next, entries };
      });
      if (offset > state.startOffset && remote.startOffset === offset)
        host.logger.info({ topicId, partition, offset }, 'Deleting remote segments past retention');
    } catch (error) {
      this.#context.crashOnBug(error);
      if (remote.isLedIn(leaderEpoch)) this.#context.failed('retention', { topicId, partition }, error);
    }
  }

  /** The commit moves the fence, which would give up the uploads that a quorum recovery has lost. */
  get #mustErase(): boolean {
    const { log, remote } = this.led;
    const { clock } = this.#context.host;
    const dueOffset = Math.min(log.retention.dueDeletedOffset(expiryTimeMs(clock)), remote.startOffset);
    return (
      remote.storedOffset < dueOffset && clock.monotonicMs() >= this.#eraseAtMs && log.tiers.continuesRemote
    );
  }

  async #erase(resources: UploadResources): Promise<boolean> {
    const { log, remote, leaderEpoch } = this.led;
    try {
      await new Upload(this.#context, this.led).eraseDeleted(resources);
      return true;
    } catch (error) {
      this.#context.crashOnBug(error);
      this.#eraseAtMs = this.#context.host.clock.monotonicMs() + (log.config.erasure?.batchMs ?? 0) / 8;
      if (remote.isLedIn(leaderEpoch))
        this.#context.failed('retention', { topicId: log.topicId, partition: log.partition }, error);
      return false;
    }
  }

  /** A standby uploads only what its cut holds, except during its first copy and when its disk is full. */
  get #cutOffset(): number {
    const { topicId, partition, overridesHolds } = this.led.log;
    const image = this.#context.host.image();
    return overridesHolds ? Number.POSITIVE_INFINITY : image.rules.uploadEndOffset(image, topicId, partition);
  }

  get #hasGap(): boolean {
    return this.led.log.localLogStartOffset > this.led.remote.endOffset;
  }

  /** Returns the offset up to which records should be uploaded now. */
  async #dueOffset(fromOffset: number): Promise<number> {
    const { log } = this.led;
    // A footer lists the aborted transactions of its segment, so their outcomes must be known.
    const stableOffset = Math.min(log.lastStableOffset, this.#cutOffset);
    const { closedOffset, continuesRemote } = log.tiers;
    if (!continuesRemote || stableOffset <= fromOffset) return fromOffset;
    if (closedOffset > fromOffset && closedOffset <= stableOffset) return closedOffset;
    if (this.lagMs >= this.#context.host.limits.tieredUploadIntervalMs) return stableOffset;
    if (log.sizeBytes < objectBytesOf(log)) return fromOffset;
    const stableBytes = (await log.tiers.bytesFrom(fromOffset)) - (await log.tiers.bytesFrom(stableOffset));
    return stableBytes >= objectBytesOf(log) ? stableOffset : fromOffset;
  }

  async #startByAge(state: RemoteContent, retentionMs: number): Promise<number> {
    const { log, remote } = this.led;
    const cutoffMs = this.#context.host.clock.wallMs() - retentionMs;
    const offset = await startByTime(state, cutoffMs, remote.childrenOf);
    const isKept = ({ endOffset }: RemoteEntry) => endOffset > offset;
    const { value: first } = await segmentsWhere(state.entries, remote.childrenOf, isKept).next();
    if (!first) return offset;
    const agedOffset = this.#aged.endOfOlder(log, cutoffMs, { offset, timestamp: first.writtenMs });
    return Math.min(agedOffset, state.endOffset);
  }

  async #retainedOffset(state: RemoteContent): Promise<number> {
    const { log, remote } = this.led;
    const { retentionMs, retentionBytes } = log.config;
    const expiresByAge = retentionMs >= 0 && isTimeAgreed(this.#context.host.clock);
    const byTime = expiresByAge ? await this.#startByAge(state, retentionMs) : state.startOffset;
    if (retentionBytes < 0) return byTime;
    // Records that are in both tiers must count once (KAFKA-20732).
    const localOnlyBytes = await log.tiers.bytesFrom(state.endOffset);
    return Math.max(byTime, await startBySize(state, retentionBytes - localOnlyBytes, remote.childrenOf));
  }
}
