/** Appends the records of an owner's changes to the status topic, and acts on their effects once they are durable. */

import type { TopicImage } from '../../core/cluster/metadata/image.ts';
import { frozenAppendError, isFrozen } from '../../core/cluster/metadata/sections/freezes.ts';
import { outsideIsolation } from '../../core/platform/isolation.ts';
import { atMost } from '../../core/platform/time/retry.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../core/protocol/feature-levels.ts';
import { RecordBatchBuilder } from '../../core/protocol/records/record-batch-builder.ts';
import type { Partition } from '../../core/storage/replication/partition.ts';
import type { PartitionLeader } from '../../core/storage/replication/partition-leader.ts';
import type { RecordContent } from '../scheduler/routing.ts';
import type { JobHost } from './host.ts';
import type { Effects } from './job-machine.ts';
import { RELAY_WAIT_MS, type Relay } from './relay.ts';
import type { StatusReplica } from './store/status-replica.ts';

const WRITE_TIMEOUT_MS = 5_000;
/** Deleting this key changes nothing, but its replication proves that the store is current and durable. */
const BARRIER_KEY = 'odradek.barrier';
/** A batch ends with the group that brings it to this size. */
const BATCH_BYTES = 64 * 1024;
/** The most that a record or header adds to its key and value. */
const OVERHEAD_BYTES = 30;

interface Unconfirmed extends Effects {
  /** The keys of the records that list the withdrawals. */
  readonly noteKeys: readonly string[];
}

export class StatusWriter {
  readonly leader: PartitionLeader;
  /** The effects of the committed commands are durable at this high watermark. It is infinite until they are appended. */
  committedOffset = 0;
  /** The keys of the stored withdrawals that are being tried for the first time, or are done. `StrayTickets` retries the others. */
  readonly activeWithdrawals = new Set<string>();
  /** The keys of the stored withdrawals that the next append deletes. */
  readonly #doneWithdrawals: string[] = [];
  readonly #host: JobHost;
  readonly #partition: Partition;
  readonly #replica: StatusReplica;
  readonly #relay: Relay;
  /** The effects whose records are appended but not known to be durable, oldest first. */
  readonly #unconfirmed: Unconfirmed[] = [];
  #lastAppend:
    | { readonly endOffset: number; readonly pending: ReturnType<PartitionLeader['produce']> }
    | undefined;

  constructor(host: JobHost, partition: Partition, replica: StatusReplica, relay: Relay) {
    this.leader = partition.led as PartitionLeader;
    this.#host = host;
    this.#partition = partition;
    this.#replica = replica;
    this.#relay = relay;
  }

  get isLeading(): boolean {
    return !this.#replica.closing && this.#partition.ledFor(-1, -1) === this.leader;
  }

  /** Changing the store while appends are bound to fail would only force it to be opened again. */
  get isWritable(): boolean {
    const { jobs, log } = this.#replica;
    return (
      jobs.isOwned &&
      this.isLeading &&
      this.leader.core.hasEnoughReplicas &&
      log.hasRoom &&
      !isFrozen(this.#host.image(), log.topicId)
    );
  }

  get hasUnconfirmed(): boolean {
    return this.#unconfirmed.length > 0;
  }

  /** True once the cluster has the feature level of `StrayNotes`. */
  get hasStrayNotes(): boolean {
    return this.#host.image().featureLevel >= FEATURE_LEVEL.strayNotes;
  }

  /** The size of a note that certainly fits in a batch. */
  get noteBytesMax(): number {
    return this.#topic.config.maxMessageBytes / 2;
  }

  checkLeading(): void {
    if (!this.isLeading) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
  }

  checkWritable(): void {
    if (this.isWritable) return;
    this.checkLeading();
    const frozen = frozenAppendError(this.#host.image(), this.#topic.id);
    if (frozen) throw frozen;
    throw this.#replica.log.hasRoom
      ? new KafkaError('NOT_ENOUGH_REPLICAS', this.leader.core.describeShortage())
      : new KafkaError('KAFKA_STORAGE_ERROR', `the disk of the leader of ${this.#topic.name} is full`);
  }

  /**
   * Resolves once the jobs' present state is durable. Until then, lookups return the one before.
   * @throws KafkaError if it could not be replicated
   */
  async untilDurable(): Promise<void> {
    if (!this.#lastAppend || this.#lastAppend.endOffset <= this.#replica.log.highWatermark) return;
    const { errorCode, errorMessage } = await this.#lastAppend.pending;
    if (errorCode !== ERROR_CODE.NONE) throw errorFor(errorCode, errorMessage);
  }

  /** Adds records of claimable jobs, or notes, to the next append. */
  add(records: RecordContent[]): void {
    this.#replica.jobs.tracked.store.writeGroup(records);
  }

  /** Without records, it writes only if a deposed leader could otherwise confirm what it has read. */
  async commit(records: RecordContent[]): Promise<void> {
    const { logEndOffset, highWatermark } = this.#replica.log;
    if (records.length === 0) this.#replica.maintain();
    if (records.length === 0 && this.#host.hasLease()) {
      if (highWatermark >= logEndOffset) return;
      const last = this.#lastAppend?.endOffset === logEndOffset ? await this.#lastAppend.pending : undefined;
      if (last?.errorCode === ERROR_CODE.NONE) return;
    }
    if (records.length === 0) this.checkWritable();
    this.add(records);
    await this.append(records.length === 0);
  }

  /** Like `append`, but never fails. The next tick makes up for a failure. */
  flush(isBarrier = false): Promise<void> {
    return this.append(isBarrier).catch((error: unknown) => {
      if (!(error instanceof KafkaError)) this.#replica.onFailure(error);
    });
  }

  /** Appends the store's records synchronously. With `isBarrier`, it writes even if there are none. */
  async append(isBarrier: boolean): Promise<void> {
    const replica = this.#replica;
    const { log } = replica;
    const table = replica.jobs.tracked;
    if (replica.closing) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
    if (this.#doneWithdrawals.length > 0 && this.isWritable)
      for (const key of this.#doneWithdrawals.splice(0)) {
        this.activeWithdrawals.delete(key);
        this.add([replica.jobs.strayNotes.deleteWithdrawal(key)]);
      }
    let effects = this.#withNotes(table.takeEffects());
    const isTracked = effects.issuedOrder + effects.withdrawn.length > 0 || isBarrier;
    if (effects.groups.length === 0) {
      if (!isTracked) return;
      table.store.deleteKey(BARRIER_KEY);
      effects = { ...effects, groups: table.takeEffects().groups };
    }
    const { groups } = effects;
    const baseOffset = log.logEndOffset;
    const endOffset = groups.reduce((sum, group) => sum + group.length, baseOffset);
    // A step that the log rejects, such as cancelling a huge flow, would be retried forever, and block the queue.
    const { maxMessageBytes } = this.#topic.config;
    const parts = groups.splice(0).flatMap((group) => groupsOf(group, maxMessageBytes));
    const batches = batchesOf(parts, Math.floor(this.#host.clock.wallMs()));
    const pending = this.isLeading
      ? outsideIsolation(this.#host.crash, () => this.leader.produce(batches, -1, WRITE_TIMEOUT_MS, {}))
      : undefined;
    if (pending) this.#lastAppend = { endOffset, pending };
    // The store must not be used once it has records that the log lacks.
    if (log.logEndOffset !== endOffset) replica.close();
    else
      replica.onAppended(
        baseOffset,
        batches.reduce((sum, { length }) => sum + length, 0),
      );
    if (this.committedOffset === Number.POSITIVE_INFINITY) this.committedOffset = endOffset;
    if (isTracked) this.#unconfirmed.push(effects);
    replica.maintain();
    const { errorCode, errorMessage } = (await pending) ?? { errorCode: ERROR_CODE.NOT_LEADER_OR_FOLLOWER };
    if (errorCode !== ERROR_CODE.NONE) throw errorFor(errorCode, errorMessage);
    const confirmed = this.#unconfirmed.splice(0, this.#unconfirmed.indexOf(effects) + 1);
    for (const { issuedOrder } of confirmed) this.#relay.release(issuedOrder);
    if (confirmed.some(({ withdrawn }) => withdrawn.length > 0))
      await atMost(this.#host.timers, RELAY_WAIT_MS, this.#withdraw(confirmed));
    if (replica.isBusy) await replica.backpressure();
  }

  /** Puts the list of the withdrawals before the changes that cause them, so that no failover keeps only the changes. */
  #withNotes(effects: Effects): Unconfirmed {
    const { groups, issuedOrder, withdrawn } = effects;
    if (withdrawn.length === 0 || !this.hasStrayNotes)
      return { groups, issuedOrder, withdrawn, noteKeys: [] };
    const { jobs, log } = this.#replica;
    const strays = withdrawn.filter(({ onlyBackoff, failure }) => !onlyBackoff && !failure);
    const notes = jobs.strayNotes.addWithdrawals(log.logEndOffset, strays, this.noteBytesMax);
    for (const key of notes.keys()) this.activeWithdrawals.add(key);
    const noted = Array.from(notes.values(), (record) => [record]).concat(groups.splice(0));
    return { groups: noted, issuedOrder, withdrawn, noteKeys: [...notes.keys()] };
  }

  async #withdraw(confirmed: readonly Unconfirmed[]): Promise<void> {
    const places = confirmed.flatMap(({ withdrawn }) => withdrawn);
    const isNoted = confirmed.every(
      ({ withdrawn, noteKeys }) => withdrawn.length === 0 || noteKeys.length > 0,
    );
    const isDone = await this.#relay.withdraw(places, isNoted);
    for (const key of confirmed.flatMap(({ noteKeys }) => noteKeys))
      if (isDone) this.#doneWithdrawals.push(key);
      else this.activeWithdrawals.delete(key);
  }

  get #topic(): TopicImage {
    return this.#replica.jobs.topic;
  }
}

/** Packs records into batches. Each group stays in one batch, because a failover keeps all records of a batch or none. */
function batchesOf(groups: readonly (readonly RecordContent[])[], timestamp: number): Uint8Array[] {
  const batches: Uint8Array[] = [];
  let builder: RecordBatchBuilder | undefined;
  for (const group of groups) {
    builder ??= new RecordBatchBuilder({
      sizeBytesMax: Number.POSITIVE_INFINITY,
      sizeBytesHint: Math.min(BATCH_BYTES, groups.reduce((sum, { length }) => sum + length, 0) * 400),
    });
    for (const { key, value, headers = [] } of group) builder.tryAppend({ timestamp, key, value, headers });
    if (builder.sizeBytes < BATCH_BYTES) continue;
    batches.push(builder.build());
    builder = undefined;
  }
  if (builder) batches.push(builder.build());
  return batches;
}

/** Returns the records as one group, unless a topic with this `max.message.bytes` would reject that. */
function groupsOf(records: RecordContent[], maxMessageBytes: number): RecordContent[][] {
  const groups: RecordContent[][] = [];
  const bytesMax = Math.max(maxMessageBytes - 2 * BATCH_BYTES, maxMessageBytes / 2);
  let [start, bytes] = [0, 0];
  for (const [at, { key, value, headers = [] }] of records.entries()) {
    let size = OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0);
    for (const header of headers)
      size += OVERHEAD_BYTES + 3 * header.key.length + (header.value?.length ?? 0);
    bytes += size;
    if (bytes <= bytesMax || at === start) continue;
    groups.push(records.slice(start, at));
    [start, bytes] = [at, size];
  }
  return [...groups, start === 0 ? records : records.slice(start)];
}
