/**
 * Creates a backup of a running cluster. Each attempt has its own id, hold and cut, and builds on the newest
 * earlier backup, whether that is complete or not. Resuming is therefore the same as an incremental backup.
 */

import type { Cluster } from '../../core/client/cluster/cluster.ts';
import { abortedError } from '../../core/client/waiting.ts';
import { asError } from '../../core/platform/as-error.ts';
import { assert } from '../../core/platform/assert.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import { TokenBucket } from '../../core/platform/time/token-bucket.ts';
import { forEachConcurrently } from '../../core/platform/worker-pool.ts';
import { crc32c } from '../../core/protocol/bytes/crc32c.ts';
import type { ObjectStore } from '../../core/storage/object-store/object-store.ts';
import { whileUnavailable } from '../../core/storage/object-store/retrying-store.ts';
import { KNOWN_IDS_MAX } from '../metadata/sections/backups.ts';
import { type Cut, isExcluded } from '../protocol/messages/backups.ts';
import {
  type CatalogEntry,
  DATA,
  entryName,
  isUnreadable,
  isUnused,
  listCatalog,
  listData,
  listReadable,
  newBackupId,
  readEntry,
  spareName,
} from './catalog.ts';
import { BackupError } from './errors.ts';
import { isLost } from './inspect.ts';
import {
  bytesOf,
  type Checkpoint,
  encodeDocument,
  type Manifest,
  objectsOf,
  segmentsOf,
  uncoveredPartition,
} from './manifest.ts';
import { type CopyContext, PartitionUploader } from './partition-uploader.ts';
import { BackupSource } from './source.ts';

const ATTEMPTS_MAX = 5;
const SEGMENT_BYTES = 128 * 2 ** 20;
const CHUNK_BYTES = 2 * 2 ** 20;
const CONCURRENCY = 4;
/** Renewals also release the copied topics, so they are much more frequent than the lease requires. */
const RENEWALS_PER_LEASE = 30;
const CHECKPOINT_INTERVAL_MS = 10_000;
const PROGRESS_INTERVAL_MS = 250;
/** Unused time counts towards later bytes up to this limit, so that latency does not lower the rate. */
const BURST_MS = 250;

/** The progress of a running backup. */
interface BackupProgress {
  readonly partitions: number;
  readonly copiedPartitions: number;
  readonly copiedBytes: number;
  /** An estimate. */
  readonly remainingBytes: number;
}

/** The options of `createBackup`. */
export interface CreateOptions {
  readonly cluster: Cluster;
  readonly store: ObjectStore;
  /** Copies everything instead of sharing objects with earlier backups. */
  readonly isFull?: boolean | undefined;
  /** Leaves out the records of these topics. A name that ends with `*` is a prefix. */
  readonly excludedTopics?: readonly string[] | undefined;
  /** Skips the records that are corrupt in the cluster, and lists them as gaps. Otherwise they fail the backup. */
  readonly allowGaps?: boolean | undefined;
  /** Accepts an empty store at a location that held earlier backups of the cluster. */
  readonly isNewLocation?: boolean | undefined;
  /** Limits the rate at which records are read. Unlimited by default. */
  readonly bytesPerSecondMax?: number | undefined;
  /** The number of partitions that are copied at a time. */
  readonly concurrency?: number | undefined;
  /** The size at which a segment object ends. */
  readonly segmentBytes?: number | undefined;
  /** Stops the backup, which saves its progress and fails with ABORTED. */
  readonly signal?: AbortSignal | undefined;
  onProgress?(progress: BackupProgress): void;
  /** Receives the problems that the backup overcomes by itself. */
  onWarning?(message: string): void;
}

/** Creates a backup and returns its manifest. @throws BackupError, ObjectStoreError, KafkaError, ClientError */
export async function createBackup(options: CreateOptions): Promise<Manifest> {
  const { cluster, store, signal = new AbortController().signal } = options;
  const ownIds: string[] = [];
  for (;;) {
    const catalog = await retrying(options, signal, () => listCatalog(store));
    const id = newBackupId(cluster.runtime.clock.wallMs(), cluster.runtime.random, catalog.at(-1)?.id);
    ownIds.push(id);
    const candidates = catalog.filter(
      (entry) => !entry.isArchived && (!options.isFull || ownIds.includes(entry.id)),
    );
    const mustBeNew =
      catalog.length === 0 &&
      !options.isNewLocation &&
      (await retrying(options, signal, () => isUnused(store)));
    try {
      return await new Attempt(options, id, mustBeNew).run(candidates, signal);
    } catch (error) {
      if (!(error instanceof BackupError && error.code === 'INVALIDATED')) throw error;
      if (ownIds.length === ATTEMPTS_MAX)
        throw new BackupError(
          'INVALIDATED',
          `the backup failed ${ATTEMPTS_MAX} times, last because ${error.message}; run it again to resume`,
        );
      options.onWarning?.(`${error.message}; continuing with a later state of the cluster`);
    }
  }
}

/** Repeats a request while the store is unavailable. */
function retrying<T>(
  { cluster, onWarning }: CreateOptions,
  signal: AbortSignal,
  request: () => Promise<T>,
): Promise<T> {
  const { clock, timers } = cluster.runtime;
  return whileUnavailable({ clock, timers, onWarning }, signal, request);
}

/** The earlier backup with which an attempt shares objects. */
interface Base {
  readonly entry: CatalogEntry;
  readonly backup: Manifest | Checkpoint;
}

class Attempt {
  readonly #options: CreateOptions;
  readonly #id: string;
  /** True if the store is empty, which is expected only of a location that the cluster has never used. */
  readonly #mustBeNew: boolean;
  /** Fires with the first error, or when the attempt is over. */
  readonly #stop = new AbortController();
  readonly #source: BackupSource;
  readonly #periodic: Promise<void>[] = [];
  /** The copies of each topic's partitions, keyed by topic id. */
  readonly #copies = new Map<string, PartitionUploader[]>();
  /** The topics that the hold no longer covers. Invariant: all their partitions are copied. */
  readonly #released = new Set<string>();
  /** Set once a checkpoint may exist. Invariant: set before the first data object is written. */
  #cut: Cut | undefined;
  /** Set before either copy of the manifest is written. Invariant: no checkpoint says `isStopped` afterwards. */
  #mayBeComplete = false;
  #copiedBytes = 0;

  constructor(options: CreateOptions, id: string, mustBeNew: boolean) {
    this.#options = options;
    this.#mustBeNew = mustBeNew;
    this.#id = id;
    this.#source = new BackupSource(options.cluster, id, this.#stop.signal);
  }

  async run(candidates: readonly CatalogEntry[], signal: AbortSignal): Promise<Manifest> {
    const { store, onWarning } = this.#options;
    if (signal.aborted) throw abortedError(signal);
    const interrupt = () => this.#stop.abort(abortedError(signal));
    signal.addEventListener('abort', interrupt);
    const manifest = await this.#create(candidates).catch((error: unknown) => this.#stop.abort(error));
    signal.removeEventListener('abort', interrupt);
    this.#stop.abort();
    await Promise.all(this.#periodic);
    if (!manifest) {
      // A manifest whose upload failed can still appear, so its objects must stay protected from pruning.
      await Promise.allSettled([this.#source.end(null), this.#checkpoint(!this.#mayBeComplete)]);
      throw this.#stop.signal.reason;
    }
    await this.#source
      .end({ timeMs: manifest.timeMs, sizeBytes: bytesOf(objectsOf(manifest)) }, store.location)
      .catch((error) =>
        onWarning?.(`the backup is complete, but the cluster did not record it: ${asError(error).message}`),
      );
    // Pruning removes a checkpoint that is left behind.
    await store.delete(entryName(this.#id, 'checkpoint')).catch(() => {});
    return manifest;
  }

  async #create(candidates: readonly CatalogEntry[]): Promise<Manifest> {
    const { store, excludedTopics = [], onWarning } = this.#options;
    const { holdId, leaseMs, cut } = await this.#source.begin(excludedTopics);
    if (this.#mustBeNew && cut.knownLocations.includes(store.location))
      throw new BackupError(
        'NOT_FOUND',
        `${store.location} held backups of this cluster, but is empty now; check that it is mounted, ` +
          'or use --new-location if they were removed on purpose',
      );
    for (const pattern of excludedTopics)
      if (!cut.topics.some(({ name }) => isExcluded(name, [pattern])))
        onWarning?.(`no topic matches the exclusion "${pattern}"`);
    this.#every(leaseMs / RENEWALS_PER_LEASE, () => this.#renew(holdId));
    const snapshot = await this.#source.readMetadata(holdId);
    await this.#plan(cut, await this.#findBase(candidates, cut));
    this.#every(CHECKPOINT_INTERVAL_MS, () => this.#retrying(() => this.#checkpoint(false)));
    this.#every(PROGRESS_INTERVAL_MS, async () => this.#report());
    const name = `${DATA}${this.#id}/metadata`;
    await this.#retrying(() => store.put(name, snapshot));
    await this.#retrying(() => store.put(spareName(this.#id, 'metadata'), snapshot));
    await this.#copyPartitions();
    const metadata = {
      name,
      sizeBytes: snapshot.length,
      checksum: crc32c(snapshot),
      index: cut.metadataIndex,
    };
    const foreignIds = await this.#foreignIds(cut);
    const manifest: Manifest = {
      ...this.#contents(cut),
      ...(foreignIds.length > 0 && { foreignIds }),
      featureLevel: cut.featureLevel,
      metadata,
      hasSpares: true,
    };
    // Readers make the same check, which would otherwise fail only when the backup is needed.
    const uncovered = uncoveredPartition(manifest);
    assert(uncovered === undefined, 'the segments of a manifest cover each partition', { uncovered });
    const stored = await this.#retrying(() => listData(store));
    const lost = objectsOf(manifest).find((object) => stored.get(object.name) !== object.sizeBytes);
    if (lost) throw new BackupError('INVALIDATED', `the object ${lost.name} disappeared from the store`);
    const document = encodeDocument(manifest);
    // Without the hold, compaction may have removed records in favor of ones that follow the cut.
    await this.#renew(holdId);
    this.#mayBeComplete = true;
    await this.#retrying(() => store.put(spareName(this.#id, 'manifest'), document));
    await this.#retrying(() => store.put(entryName(this.#id, 'manifest'), document));
    return manifest;
  }

  /** Finds the earlier backups that a copy of this cluster created, or its original. */
  async #foreignIds({ clusterId, knownBackupIds }: Cut): Promise<string[]> {
    const { store } = this.#options;
    const known = new Set(knownBackupIds);
    const catalog = await this.#retrying(() => listCatalog(store));
    // The cluster forgets its oldest ids. For those, the oldest known backup in the store has the answer.
    const [oldestKnown = ''] = known.size < KNOWN_IDS_MAX ? [] : knownBackupIds;
    const read = (entry: CatalogEntry) =>
      this.#retrying(() => readEntry(store, entry)).catch((error: unknown) => {
        if (isUnreadable(error) || isLost(error)) return undefined;
        throw error;
      });
    const witness = oldestKnown && catalog.find(({ id, kind }) => kind === 'manifest' && known.has(id));
    const inherited = (witness && (await read(witness))?.foreignIds) || [];
    const foreign = new Set<string>();
    for (const entry of catalog) {
      if (entry.id >= this.#id || known.has(entry.id)) continue;
      if (
        entry.id < oldestKnown ? inherited.includes(entry.id) : (await read(entry))?.clusterId === clusterId
      )
        foreign.add(entry.id);
    }
    return [...foreign];
  }

  async #findBase(
    candidates: readonly CatalogEntry[],
    { clusterId, knownBackupIds }: Cut,
  ): Promise<Base | undefined> {
    const { store, onWarning } = this.#options;
    // A cluster that was started from a copy of its data directories reuses leader epochs and offsets for other
    // records. It does not know the backups that were taken after the copy.
    const known = new Set(knownBackupIds);
    for (const entry of candidates.filter(({ id }) => known.has(id)).reverse()) {
      try {
        const backup = await this.#retrying(() => readEntry(store, entry));
        if (backup?.clusterId === clusterId) return { entry, backup };
      } catch (error) {
        if (!isUnreadable(error) && !isLost(error)) throw error;
        onWarning?.(`${error.message}; this backup does not depend on it`);
      }
    }
    return undefined;
  }

  /** Decides which objects to share, and writes the first checkpoint, which protects them from pruning. */
  async #plan(cut: Cut, base: Base | undefined): Promise<void> {
    const { store } = this.#options;
    const context = this.#contextFor(cut);
    const earlier = new Map(base?.backup.topics.map(({ topicId, partitions }) => [topicId, partitions]));
    for (const topic of cut.topics) {
      const before = earlier.get(topic.topicId);
      // An excluded topic has no copies, so the first renewal ends its hold.
      const copies = (this.#isExcluded(topic.name) ? [] : topic.partitions).map(
        (each) => new PartitionUploader(context, topic, each, before?.[each.partition]),
      );
      this.#copies.set(topic.topicId, copies);
    }
    this.#cut = cut;
    await this.#retrying(() => this.#checkpoint(false));
    if (!base) return;
    // A prune that missed the checkpoint spares only the objects that the base still refers to.
    const current = await this.#retrying(() => readEntry(store, base.entry));
    const spared = new Set(current && segmentsOf(current).map(({ name }) => name));
    const isReadable = await this.#retrying(() => listReadable(store));
    for (const copy of [...this.#copies.values()].flat())
      copy.shareOnly((segment) => spared.has(segment.name) && isReadable(segment));
    if (current && 'isStopped' in current && current.isStopped)
      await store.delete(base.entry.name).catch(() => {});
  }

  #contextFor({ metadataIndex }: Cut): CopyContext {
    const {
      cluster,
      store,
      segmentBytes = SEGMENT_BYTES,
      bytesPerSecondMax = Number.POSITIVE_INFINITY,
    } = this.#options;
    const { signal } = this.#stop;
    const { clock, timers } = cluster.runtime;
    const budget = Number.isFinite(bytesPerSecondMax) ? new TokenBucket(BURST_MS) : undefined;
    budget?.empty(clock.monotonicMs());
    let objects = 0;
    return {
      store,
      signal,
      segmentBytes,
      allowGaps: this.#options.allowGaps === true,
      chunkBytes: Math.ceil(Math.min(CHUNK_BYTES, segmentBytes / 4, bytesPerSecondMax / 4)),
      retrying: (upload) => this.#retrying(upload),
      nameFor: ({ topicId, partition }, offset) => {
        assert(this.#cut, 'a checkpoint protects each object from pruning');
        return `${DATA}${this.#id}/${topicId}-${partition}-${offset}-${objects++}.segment`;
      },
      read: async (
        { name: topic },
        { topicId, partition, endOffset, lastEpoch, leaderId },
        offset,
        bytesMax,
      ) => {
        const request = { topic, topicId, partition, offset, bytesMax, metadataIndex, endOffset, lastEpoch };
        const chunk = await this.#source.readRecords(leaderId, { ...request, reportsGaps: true });
        const bytes = chunk.records.reduce((sum, { length }) => sum + length, 0);
        const waitMs = budget?.take(bytes, bytesPerSecondMax, clock.monotonicMs()) ?? 0;
        if (waitMs > 0) await sleep(timers, waitMs, signal);
        this.#copiedBytes += bytes;
        return chunk;
      },
    };
  }

  /** Copies the smallest topics first, which ends the hold on most topics early. */
  async #copyPartitions(): Promise<void> {
    const ordered = Array.from(this.#copies.values(), (copies) => ({ copies, bytes: remainingIn(copies) }))
      .sort((a, b) => a.bytes - b.bytes)
      .flatMap(({ copies }) => copies);
    await forEachConcurrently(
      ordered,
      this.#options.concurrency ?? CONCURRENCY,
      async (copy) => {
        await copy.run();
        this.#stop.signal.throwIfAborted();
      },
      (error) => this.#stop.abort(error),
    );
    this.#report();
  }

  async #renew(holdId: number): Promise<void> {
    const copied = [...this.#copies]
      .filter(([topicId, copies]) => !this.#released.has(topicId) && copies.every(({ isDone }) => isDone))
      .map(([topicId]) => topicId);
    await this.#source.renew(holdId, copied);
    for (const topicId of copied) this.#released.add(topicId);
  }

  async #checkpoint(isStopped: boolean): Promise<void> {
    if (!this.#cut) return;
    assert(
      !(isStopped && this.#mayBeComplete),
      'a backup whose manifest may appear is not marked as stopped',
    );
    const document = encodeDocument({ ...this.#contents(this.#cut), isStopped });
    await this.#options.store.put(entryName(this.#id, 'checkpoint'), document);
  }

  #contents({ clusterId, timeMs, topics }: Cut): Omit<Checkpoint, 'isStopped'> {
    const excludedTopics = topics.map(({ name }) => name).filter((name) => this.#isExcluded(name));
    return {
      id: this.#id,
      clusterId,
      timeMs,
      topics: topics
        .filter(({ name }) => !this.#isExcluded(name))
        .map(({ name, topicId }) => ({
          name,
          topicId,
          partitions: (this.#copies.get(topicId) ?? []).map(({ entry }) => entry),
        })),
      ...(excludedTopics.length > 0 && { excludedTopics }),
    };
  }

  #isExcluded(topic: string): boolean {
    return isExcluded(topic, this.#options.excludedTopics ?? []);
  }

  #report(): void {
    const copies = [...this.#copies.values()].flat();
    this.#options.onProgress?.({
      partitions: copies.length,
      copiedPartitions: copies.filter(({ isDone }) => isDone).length,
      copiedBytes: this.#copiedBytes,
      remainingBytes: remainingIn(copies),
    });
  }

  /** Repeats `work` until the attempt is over. Its failure fails the attempt. */
  #every(intervalMs: number, work: () => Promise<void>): void {
    const { signal } = this.#stop;
    const repeat = async (): Promise<void> => {
      for (;;) {
        await sleep(this.#options.cluster.runtime.timers, intervalMs, signal);
        if (signal.aborted) return;
        await work();
      }
    };
    this.#periodic.push(repeat().catch((error: unknown) => this.#stop.abort(error)));
  }

  #retrying<T>(request: () => Promise<T>): Promise<T> {
    return retrying(this.#options, this.#stop.signal, request);
  }
}

const remainingIn = (copies: readonly PartitionUploader[]): number =>
  copies.reduce((sum, { remainingBytes }) => sum + remainingBytes, 0);
