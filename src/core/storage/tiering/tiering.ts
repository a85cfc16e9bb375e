/**
 * The tiering layer moves partition logs to an object store and reads them back (KIP-405). This file schedules
 * a node's background work. See docs/internals/tiering.md for the rules that make it safe.
 */

import { brokerConfigIn, UPLOAD_RATE } from '../../cluster/metadata/broker-configs.ts';
import { deltaOf } from '../../cluster/metadata/delta.ts';
import type { MetadataImage } from '../../cluster/metadata/image.ts';
import { asError } from '../../platform/as-error.ts';
import { assert } from '../../platform/assert.ts';
import type { Sample } from '../../platform/ports.ts';
import { forEachConcurrently } from '../../platform/worker-pool.ts';
import type { LogDirectory } from '../log/log-directory.ts';
import type { PartitionLog } from '../log/partition-log.ts';
import { CopyThrottle } from '../replication/copy-throttle.ts';
import { TieringContext, type TieringHost } from './context.ts';
import { TIERING_METRICS } from './metrics.ts';
import { type OwnedDirectory, Ownership } from './ownership.ts';
import { PartitionUploader } from './partition-uploader.ts';
import { RemoteLog } from './remote-log.ts';
import { Sweeper } from './sweeper.ts';

/** The longest time until a node notices that an upload is due, or that the upload quota has changed. */
const POLL_MS_MAX = 1000;
const CONCURRENT_RETENTION_CHECKS = 16;

interface TieringOptions extends TieringHost {
  readonly logs: Pick<LogDirectory, 'all' | 'slabs'>;
  readonly directory: OwnedDirectory;
  /** Returns the leader epoch if this node serves the partition as its leader. */
  ledEpochOf(topicId: string, partition: number): number | undefined;
  isController(): boolean;
}

/** The tiered storage of one node. It sets no timers on a node without an object store and tiered topics. */
export class Tiering {
  readonly #options: TieringOptions;
  readonly #context: TieringContext;
  readonly #ownership: Ownership;
  readonly #quota: CopyThrottle;
  readonly #remoteLogs = new Map<string, RemoteLog[]>();
  #uploaders = new Map<PartitionLog, PartitionUploader>();
  /** The partitions that wait for an upload slot. They take turns, one segment at a time. */
  readonly #queued = new Set<PartitionUploader>();
  /** Invariant: disjoint from `#queued`, and at most `tieredUploadsMax` in size. */
  readonly #uploading = new Set<PartitionUploader>();
  #isRunning = false;

  constructor(options: TieringOptions) {
    this.#options = options;
    this.#context = new TieringContext(options);
    this.#ownership = new Ownership(this.#context, options.directory);
    this.#quota = new CopyThrottle(() =>
      Number(brokerConfigIn(options.image(), options.nodeId, UPLOAD_RATE) ?? Number.POSITIVE_INFINITY),
    );
    options.meter?.onScrape((sample) => this.#sample(sample));
  }

  /** Starts the sweeper. Uploads start with the first tiered topic. */
  start(): void {
    if (!this.#options.remote) return;
    this.#spawn(this.#ownership.run());
    this.#spawn(new Sweeper(this.#context, this.#ownership).run(this.#options.isController));
  }

  /** Stops all background work, and cancels its requests. */
  close(): void {
    this.#context.close();
  }

  /** Returns the remote tier of a partition. */
  remoteOf(topicId: string, partition: number): RemoteLog {
    const partitions = this.#remoteLogs.get(topicId) ?? [];
    if (partitions.length === 0) this.#remoteLogs.set(topicId, partitions);
    partitions[partition] ??= new RemoteLog(this.#context, topicId, partition);
    return partitions[partition];
  }

  /** Must be called after each change of the metadata image. */
  onApplied(before: MetadataImage, after: MetadataImage): void {
    this.#context.onApplied(after.index);
    if (before.topics === after.topics) return;
    for (const topicId of this.#remoteLogs.keys())
      if (!after.topics.has(topicId)) this.#remoteLogs.delete(topicId);
    if (
      this.#isRunning ||
      deltaOf(before.topics, after.topics).changed.every(({ config }) => !config.tiering)
    )
      return;
    this.#isRunning = true;
    const { retentionCheckMs, tieredUploadIntervalMs } = this.#options.limits;
    this.#spawn(
      this.#every(Math.min(POLL_MS_MAX, retentionCheckMs, tieredUploadIntervalMs), () => this.#poll()),
    );
    this.#spawn(this.#every(retentionCheckMs, () => this.#applyRetention()));
    this.#spawn(this.#every(Math.min(POLL_MS_MAX, retentionCheckMs), () => this.#recordMove()));
  }

  /** Commits the marker of a new store without waiting for an upload, so that the old store is rejected at once. */
  async #recordMove(): Promise<void> {
    const { image, remote, limits } = this.#options;
    if (!remote || !this.#context.mayHaveMoved) return;
    // The commit moves the fence, which would give up the uploads that a quorum recovery has lost.
    const { led } =
      [...this.#uploaders.values()].find(
        ({ led, mayLackReplacement }) =>
          !mayLackReplacement && led.remote.state.entries.length > 0 && led.log.tiers.continuesRemote,
      ) ?? {};
    if (!led) return;
    try {
      const before = image().remoteStoreId;
      const storeId = await this.#context.verifyStore();
      await led.remote.commit(
        led.leaderEpoch,
        (state) => (storeId !== before && image().remoteStoreId === before ? state : undefined),
        () => ({ storeId, beginIndex: image().index }),
      );
    } catch (error) {
      this.#context.failed('claim', {}, error);
      await this.#context.wait(limits.retentionCheckMs);
    }
  }

  #spawn(work: Promise<void>): void {
    work.catch((error: unknown) => this.#options.crash(asError(error)));
  }

  async #every(intervalMs: number, work: () => void | Promise<void>): Promise<void> {
    for (;;) {
      await this.#context.wait(intervalMs);
      if (this.#context.signal.aborted) return;
      await work();
    }
  }

  #poll(): void {
    const before = this.#uploaders;
    this.#uploaders = new Map();
    for (const log of this.#options.logs.all()) {
      const leaderEpoch = log.config.tiering && this.#options.ledEpochOf(log.topicId, log.partition);
      if (leaderEpoch === undefined) continue;
      let uploader = before.get(log);
      if (uploader?.led.leaderEpoch !== leaderEpoch) {
        const remote = this.remoteOf(log.topicId, log.partition);
        uploader = new PartitionUploader(this.#context, { log, remote, leaderEpoch });
      }
      this.#uploaders.set(log, uploader);
      if (uploader.poll() && !this.#uploading.has(uploader)) this.#queued.add(uploader);
    }
    for (const uploader of this.#queued)
      if (this.#uploaders.get(uploader.led.log) !== uploader) this.#queued.delete(uploader);
    this.#startUploads();
  }

  #startUploads(): void {
    for (const uploader of this.#queued) {
      if (this.#uploading.size >= this.#options.limits.tieredUploadsMax) return;
      this.#queued.delete(uploader);
      this.#spawn(this.#upload(uploader));
    }
  }

  async #upload(uploader: PartitionUploader): Promise<void> {
    const { logs, limits } = this.#options;
    const { slabs } = logs;
    assert(!this.#uploading.has(uploader), 'an uploader runs one upload at a time');
    assert(this.#uploading.size < limits.tieredUploadsMax, 'an upload has a free slot');
    this.#uploading.add(uploader);
    if (await uploader.upload({ slabs, throttle: (bytes) => this.#throttle(bytes) }))
      this.#queued.add(uploader);
    this.#uploading.delete(uploader);
    this.#startUploads();
  }

  async #throttle(bytes: number): Promise<void> {
    const { clock } = this.#options;
    this.#quota.copied(bytes, clock.monotonicMs());
    while (!this.#context.signal.aborted) {
      const waitMs = this.#quota.waitMs(clock.monotonicMs());
      if (waitMs < 1) return;
      await this.#context.wait(Math.min(waitMs, POLL_MS_MAX));
    }
  }

  #applyRetention(): Promise<void> {
    const uploaders = [...this.#uploaders.values()];
    return forEachConcurrently(uploaders, CONCURRENT_RETENTION_CHECKS, (each) => each.applyRetention());
  }

  async #sample(sample: Sample): Promise<void> {
    if (this.#options.remote)
      for (const reason of ['copy', 'delay'])
        sample(TIERING_METRICS.suspended, this.#ownership.suspension === reason ? 1 : 0, reason);
    if (!this.#isRunning) return;
    const { topics } = this.#options.image();
    const uploaders = [...this.#uploaders.values()];
    sample(TIERING_METRICS.failing, uploaders.filter(({ isFailing }) => isFailing).length);
    const totals = new Map<string, { remoteBytes: number; lagBytes: number; lagMs: number }>();
    for (const { led, lagMs } of uploaders) {
      const name = topics.get(led.log.topicId)?.name;
      if (name === undefined) continue;
      const total = totals.get(name) ?? { remoteBytes: 0, lagBytes: 0, lagMs: 0 };
      totals.set(name, total);
      total.remoteBytes += led.remote.sizeBytes;
      total.lagMs = Math.max(total.lagMs, lagMs);
      // The log may have been closed since the last poll.
      total.lagBytes += await led.log.tiers.bytesFrom(led.remote.endOffset).catch(() => 0);
    }
    for (const [name, { remoteBytes, lagBytes, lagMs }] of totals) {
      sample(TIERING_METRICS.remoteBytes, remoteBytes, name);
      sample(TIERING_METRICS.lagBytes, lagBytes, name);
      sample(TIERING_METRICS.lagSeconds, lagMs / 1000, name);
    }
  }
}
