/**
 * Writes a coordinator's records to the metadata log. Offset commits that arrive while an append is in flight
 * are batched into the next one. Any other change first flushes the waiting commits, so that the log
 * preserves arrival order.
 */

import { assert } from '../../platform/assert.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import type { GroupImage, MetadataImage } from '../metadata/image.ts';
import type { MetadataRecord, RecordOf } from '../metadata/records.ts';
import { LimitError } from './limit-errors.ts';
import { partitionKey } from './partitions.ts';

/** The part of the active controller that the coordinator uses. */
export interface MetadataLog {
  /** Returns the metadata image with all appended records applied, including uncommitted ones. */
  speculativeImage(): MetadataImage;
  /**
   * Appends records to the metadata log. Resolves with the updated image once they are committed, and rejects
   * if leadership is lost.
   */
  propose(records: readonly MetadataRecord[]): Promise<MetadataImage>;
  /** Resolves with an image that contains everything committed before this call. */
  read(): Promise<MetadataImage>;
  /** Resolves if this node was still the leader at the time of the call, and rejects otherwise. */
  confirm(): Promise<void>;
}

type Offsets = RecordOf<'GroupOffsets'>;

interface Waiting {
  readonly record: Offsets;
  readonly resolve: (image: MetadataImage) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * The size at which a batch of offset commits is split into another metadata log entry. Without splitting, a
 * batch could exceed the log's maximum entry size, and every commit in it would fail.
 */
const ENTRY_BYTES = 32 * 1024;
/** The estimated encoded size of one offset commit, excluding its metadata string. */
const COMMIT_BYTES = 64;

export class GroupLog {
  readonly #log: MetadataLog;
  readonly #commitsPendingMax: number;
  /** Invariant: commits wait only while a batch is in flight, whose completion appends them. */
  #waiting: Waiting[] = [];
  /** Invariant: the number of commits in `#waiting`, at most `#commitsPendingMax`. */
  #waitingCommits = 0;
  #batchesInFlight = 0;
  /**
   * After each membership change, `#proposeCommits` reserves one offset in `__consumer_offsets` for the
   * group's metadata record. This set holds the `members` maps for which it has done so. The maps are
   * immutable, so a membership change produces a map that is not in the set.
   */
  readonly #membersWithReservedOffset = new WeakSet<GroupImage['members']>();
  /** The promise of each group's latest uncommitted append to the metadata log, keyed by group id. */
  readonly #tails = new Map<string, Promise<unknown>>();

  constructor(log: MetadataLog, commitsPendingMax: number) {
    this.#log = log;
    this.#commitsPendingMax = commitsPendingMax;
  }

  image(): MetadataImage {
    try {
      return this.#log.speculativeImage();
    } catch (error) {
      throw toCoordinatorError(error);
    }
  }

  /**
   * Appends records for the given groups and waits for them to commit. If there are no records, waits for the
   * groups' earlier appends and for the quorum to confirm that this node is still the leader. This keeps a
   * deposed coordinator from sending stale state to a member.
   */
  async append(groupIds: readonly string[], records: readonly MetadataRecord[]): Promise<void> {
    if (records.length === 0) {
      await Promise.all([this.#confirm(), ...groupIds.map((groupId) => this.#tails.get(groupId))]);
      return;
    }
    this.appendWaiting();
    const appended = this.#propose(records);
    for (const groupId of groupIds) this.#tails.set(groupId, appended);
    try {
      await appended;
    } finally {
      for (const groupId of groupIds) if (this.#tails.get(groupId) === appended) this.#tails.delete(groupId);
    }
  }

  /**
   * Appends one entry, even an empty one, that is independent of membership and committed offsets. Resolves with
   * a committed log index that includes it.
   */
  async appendEntry(records: readonly MetadataRecord[]): Promise<number> {
    return (await this.#propose(records)).index;
  }

  /** Adds an offset commit to the next batch. Resolves once the batch is committed. */
  commit(record: Offsets): Promise<MetadataImage> {
    if (this.#waitingCommits + record.commits.length > this.#commitsPendingMax) {
      const problem = `at most ${this.#commitsPendingMax} commits may wait for the metadata log`;
      return Promise.reject(new LimitError('COORDINATOR_LOAD_IN_PROGRESS', 'commitsPendingMax', problem));
    }
    const committed = new Promise<MetadataImage>((resolve, reject) => {
      this.#waiting.push({ record, resolve, reject });
    });
    this.#waitingCommits += record.commits.length;
    if (this.#batchesInFlight === 0) this.appendWaiting();
    assert(this.#batchesInFlight > 0, 'a commit is in flight, or waits for a batch that is');
    return committed;
  }

  async read(): Promise<MetadataImage> {
    try {
      return await this.#log.read();
    } catch (error) {
      throw toCoordinatorError(error);
    }
  }

  /** Appends the queued offset commits to the metadata log now, so that `image()` includes them. */
  appendWaiting(): void {
    for (const batch of splitIntoEntries(this.#take())) this.#appendBatch(batch);
  }

  /** Rejects all queued offset commits with NOT_COORDINATOR. */
  close(): void {
    for (const { reject } of this.#take()) reject(new KafkaError('NOT_COORDINATOR'));
  }

  #appendBatch(batch: readonly Waiting[]): void {
    this.#batchesInFlight++;
    const done = () => {
      this.#batchesInFlight--;
      if (this.#batchesInFlight === 0) this.appendWaiting();
    };
    this.#proposeCommits(mergeCommits(batch.map(({ record }) => record))).then(
      (image) => {
        for (const { resolve } of batch) resolve(image);
        done();
      },
      (error) => {
        for (const { reject } of batch) reject(error);
        done();
      },
    );
  }

  /**
   * Appends offset commits to the metadata log.
   *
   * After a membership change, readers of the emulated `__consumer_offsets` topic must receive a group
   * metadata record, but only commits are given offsets in that topic. The group's next commit is therefore
   * written twice. The second copy supersedes the first, whose offset becomes free for the metadata record.
   */
  async #proposeCommits(records: readonly Offsets[]): Promise<MetadataImage> {
    const { groups } = this.image();
    const withReservedOffsets = records.map((record) => {
      const members = groups.get(record.groupId)?.members;
      if (!members || members.size === 0 || this.#membersWithReservedOffset.has(members)) return record;
      this.#membersWithReservedOffset.add(members);
      return { ...record, commits: [...record.commits.slice(0, 1), ...record.commits] };
    });
    return this.#propose(withReservedOffsets);
  }

  async #propose(records: readonly MetadataRecord[]): Promise<MetadataImage> {
    try {
      return await this.#log.propose(records);
    } catch (error) {
      throw toCoordinatorError(error);
    }
  }

  async #confirm(): Promise<void> {
    try {
      await this.#log.confirm();
    } catch (error) {
      throw toCoordinatorError(error);
    }
  }

  #take(): Waiting[] {
    const batch = this.#waiting;
    this.#waiting = [];
    this.#waitingCommits = 0;
    return batch;
  }
}

/** Translates errors of the controller into those that clients expect of a coordinator. */
function toCoordinatorError(error: unknown): unknown {
  if (!(error instanceof KafkaError)) return error;
  if (error.code === 'NOT_CONTROLLER') return new KafkaError('NOT_COORDINATOR', undefined, { cause: error });
  // The controller fails with THROTTLING_QUOTA_EXCEEDED when too many requests are pending. Consumers treat
  // that error as fatal for an offset commit, so return COORDINATOR_LOAD_IN_PROGRESS, which every client
  // retries.
  if (error.code === 'THROTTLING_QUOTA_EXCEEDED')
    return new KafkaError('COORDINATOR_LOAD_IN_PROGRESS', error.message, { cause: error });
  return error;
}

function splitIntoEntries(waiting: readonly Waiting[]): Waiting[][] {
  const entries: Waiting[][] = [];
  let bytes = ENTRY_BYTES;
  for (const each of waiting) {
    const ownBytes = bytesOf(each.record);
    bytes += ownBytes;
    if (bytes >= ENTRY_BYTES) {
      entries.push([]);
      bytes = ownBytes;
    }
    entries.at(-1)?.push(each);
  }
  return entries;
}

/**
 * Returns an upper bound on a record's encoded size. Each UTF-16 code unit needs at most three bytes in
 * UTF-8.
 */
function bytesOf({ groupId, commits }: Offsets): number {
  return commits.reduce(
    (bytes, { metadata }) => bytes + COMMIT_BYTES + 3 * metadata.length,
    3 * groupId.length,
  );
}

/** Merges commits into one record per group. The last commit for a partition wins. */
function mergeCommits(records: readonly Offsets[]): Offsets[] {
  const byGroup = new Map<string, Map<string, Offsets['commits'][number]>>();
  for (const { groupId, commits } of records) {
    let merged = byGroup.get(groupId);
    if (!merged) {
      merged = new Map();
      byGroup.set(groupId, merged);
    }
    for (const commit of commits) merged.set(partitionKey(commit.topicId, commit.partition), commit);
  }
  return [...byGroup].map(([groupId, merged]) => ({
    type: 'GroupOffsets',
    groupId,
    commits: [...merged.values()],
  }));
}
