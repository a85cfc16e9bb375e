/**
 * Reads and writes `_schemas`, the topic that stores all registry state. Every node reads it into memory. Any
 * node may write, using optimistic concurrency: an append succeeds only if the log end offset is still the
 * offset that the node has read up to. After a conflict, the node catches up and evaluates the request again.
 */

import { ClientError, type Consumer, type OdradekClient, type Producer, string } from '../../client/index.ts';
import { AdminCalls } from '../../core/client/admin/calls.ts';
import { check } from '../../core/client/admin/retry.ts';
import { requestTopics } from '../../core/client/admin/topics.ts';
import { LATEST_TIMESTAMP, listOffset } from '../../core/client/consumer/offset-resolver.ts';
import { TOO_LARGE } from '../../core/client/producer/sender-types.ts';
import { asError } from '../../core/platform/as-error.ts';
import type { Logger, Platform, Timers } from '../../core/platform/ports.ts';
import { atMost } from '../../core/platform/time/retry.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { BatchLimitError } from '../../core/protocol/records/record-decoder.ts';
import { RegistryError, registryErrors } from './errors.ts';
import { type SchemaLimits, withLimits } from './formats/work-budget.ts';
import { KeySpellings, lastIdRecord, readRecord } from './records.ts';
import type { Decision } from './registering.ts';
import { RegistryState } from './state.ts';

interface Waiter {
  readonly offset: number;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

const TOPIC = '_schemas';
const PARTITION = { topic: TOPIC, partition: 0 };
const REPLICAS_MAX = 3;
const POLL_MS = 1_000;
const FETCH_BYTES = 262_144;
/** The timeout for writes and admin requests, after which the registry reports that it is unavailable. */
const TIMEOUT_MS = 10_000;
/**
 * How long `readWithFallback` waits for this node to catch up with `_schemas` before it returns an inexact
 * match.
 */
const CATCH_UP_MS = 1_000;
const UNAVAILABLE = 50002;
/** A forced promotion skips at least this many offsets, and more the older its cut is. */
const GAP_OFFSETS = 1e9;
/** The ids that a lost primary may have issued are skipped too, this many for each `GAP_OFFSETS`. */
const GAP_IDS = 1_000;

export class SchemasTopic {
  readonly #client: OdradekClient;
  readonly #logger: Logger;
  readonly #timers: Timers;
  readonly #limits: SchemaLimits;
  readonly #producer: Producer<string, string>;
  readonly #admin: ReturnType<OdradekClient['admin']>;
  #state = new RegistryState();
  #spellings = new KeySpellings();
  #reading: Consumer<string, string> | undefined;
  #opening: Promise<boolean> | undefined;
  /** The offset after the last record applied to `#state`. */
  #nextOffset = 0;
  /** The offset after the last record that was read. It is below `#nextOffset` if the log ends in a gap. */
  #recordsEndOffset = 0;
  #waiters: Waiter[] = [];
  #lastCheck: Promise<void> = Promise.resolve();
  #nextCheck: Promise<void> | undefined;
  /** Serializes this node's changes, because concurrent conditional appends would conflict. */
  #lastChange: Promise<unknown> = Promise.resolve();

  constructor(
    client: OdradekClient,
    { logger, timers }: Pick<Platform, 'logger' | 'timers'>,
    limits: SchemaLimits,
  ) {
    this.#timers = timers;
    this.#limits = limits;
    this.#client = client;
    this.#logger = logger;
    this.#producer = client.producer({ key: string, value: string, deliveryTimeoutMs: TIMEOUT_MS });
    this.#admin = client.admin({ timeoutMs: TIMEOUT_MS });
  }

  /** The registry state, built from the `_schemas` records that this node has read so far. */
  get state(): RegistryState {
    return this.#state;
  }

  /** Queries the in-memory state without catching up with the topic. */
  peek<T>(find: (state: RegistryState) => T): T {
    return withLimits(this.#limits, () => find(this.#state));
  }

  /** Queries the in-memory state. On a miss, catches up with the topic and tries once more. */
  async read<T>(find: (state: RegistryState) => T): Promise<T> {
    // Another node or a restore may have created the topic, and a listing has no miss that would reveal it.
    if (!this.#reading) await this.refresh();
    const [state, nextOffset] = [this.#state, this.#nextOffset];
    try {
      return this.peek(find);
    } catch (error) {
      if (!(error instanceof RegistryError)) throw error;
      await (error.status === 404 ? this.#confirm() : this.refresh());
      if (this.#state === state && this.#nextOffset === nextOffset) throw error;
      return this.peek(find);
    }
  }

  /**
   * Queries the state like `read`, but `find` may return an inexact match (a fallback). An exact match may
   * have just been registered on another node, so the fallback is used only after catching up with
   * `_schemas`, or if that topic is unavailable.
   */
  async readWithFallback<T>(
    find: (state: RegistryState) => T,
    isFallback: (found: T) => boolean,
  ): Promise<T> {
    const found = await this.read(find);
    if (!isFallback(found)) return found;
    const [state, nextOffset] = [this.#state, this.#nextOffset];
    const refreshed = this.refresh().catch(() => {});
    await atMost(this.#timers, CATCH_UP_MS, refreshed);
    return this.#state === state && this.#nextOffset === nextOffset ? found : this.read(find);
  }

  /**
   * Resolves once `state` includes every record written before the call. Returns false if the topic does not
   * exist.
   * @throws RegistryError if the topic is unavailable
   */
  async refresh(): Promise<boolean> {
    try {
      // Wait for any attempt to open `_schemas` that is already in flight. If it did not find the topic, try
      // once more, because the topic may have been created after that attempt began.
      if (!(await this.#opening) && !(await this.#open())) return false;
      const [end] = await this.#admin.listOffsets([PARTITION], 'latest');
      const endOffset = end?.offset ?? 0;
      // If the log ends before the offset that this node has read up to, the topic was recreated or
      // truncated. The in-memory state is then invalid and must be rebuilt.
      if (endOffset < this.#nextOffset)
        this.#startOver(`the topic ends at ${endOffset}, not at ${this.#nextOffset}`);
      const exists = await this.#open();
      if (exists) await this.#untilRead(endOffset);
      return exists;
    } catch (error) {
      throw unavailable(error);
    }
  }

  /**
   * Like `refresh`, but it relies neither on a lagging node's list of topics nor on a deposed leader's end offset, so it
   * must precede a 404. Callers that arrive during one check share the next.
   */
  #confirm(): Promise<void> {
    this.#nextCheck ??= this.#lastCheck.then(() => {
      this.#nextCheck = undefined;
      return this.#check();
    });
    this.#lastCheck = this.#nextCheck.catch(() => {}); // the callers receive the error
    return this.#nextCheck;
  }

  async #check(): Promise<void> {
    const cluster = this.#client.internalCluster();
    const endOffset = await new AdminCalls(cluster, { timeoutMs: TIMEOUT_MS }, true)
      .retry(async () => {
        const response = await requestTopics(cluster, [TOPIC], { isLinearizable: true });
        check(response);
        const partition = response.topics[0]?.partitions[0];
        if (!partition) return undefined;
        const { leaderId, leaderEpoch } = partition;
        const leader = { partition: 0, leaderId: leaderId < 0 ? undefined : leaderId, leaderEpoch };
        const { offset } = await listOffset(cluster, TOPIC, leader, LATEST_TIMESTAMP);
        return offset;
      })
      .catch((error: unknown) => Promise.reject(unavailable(error)));
    if (endOffset === undefined || (this.#reading && endOffset === this.#nextOffset)) return;
    if (!(await this.refresh()) || this.#nextOffset < endOffset)
      throw unavailable(new Error(`this node has not read ${TOPIC} up to offset ${endOffset} yet`));
  }

  /**
   * Calls `decide` with the latest state and appends the resulting records, provided that no other node has
   * written in between. After a conflict `decide` runs again, even if some records are already written. It
   * throws to reject the request.
   */
  change<T>(decide: (state: RegistryState) => Decision<T>): Promise<T> {
    const changed = this.#lastChange.then(() => this.#change(decide));
    this.#lastChange = changed.catch(() => {}); // the caller receives the error through `changed`
    return changed;
  }

  async #change<T>(decide: (state: RegistryState) => Decision<T>): Promise<T> {
    /**
     * The first decision for which at least one record was written. If another node's write interrupts it,
     * `decide` runs again and sees a partly applied change, so the caller receives the result of this
     * original decision instead.
     */
    let begun: Decision<T> | undefined;
    for (;;) {
      await this.refresh();
      let decision: Decision<T>;
      try {
        decision = this.peek(decide);
      } catch (error) {
        if (!(error instanceof RegistryError && error.status === 404)) throw error;
        await this.#confirm();
        decision = this.peek(decide);
      }
      const changes = decision.changes?.flatMap((change) => this.#spellings.expand(change)) ?? [];
      const skippedIds = Math.floor((this.#nextOffset - this.#recordsEndOffset) / GAP_OFFSETS) * GAP_IDS;
      if (changes.length > 0 && !this.#reading) {
        await this.#create().catch((error: unknown) => {
          throw unavailable(error);
        });
        continue;
      }
      let expectedEndOffset = this.#nextOffset;
      try {
        if (changes.length > 0 && skippedIds > 0) {
          const skip = lastIdRecord(this.#state.lastIdsAfter(skippedIds));
          const { offset } = await this.#producer.send({ ...PARTITION, ...skip, expectedEndOffset });
          this.#logger.info({ topic: TOPIC, skippedIds }, 'Skipped schema ids after a forced promotion');
          await this.#untilRead(offset + 1);
          continue;
        }
        for (const change of changes) {
          const { offset } = await this.#producer.send({ ...PARTITION, ...change, expectedEndOffset });
          expectedEndOffset = offset + 1;
          begun ??= decision;
        }
        await this.#untilRead(expectedEndOffset);
        return (begun ?? decision).result;
      } catch (error) {
        if (isTooLarge(error)) throw registryErrors.tooLarge(error.message);
        if (!isWriteConflict(error)) throw unavailable(error);
        this.#logger.debug(
          { topic: TOPIC, expectedEndOffset },
          'Another node wrote to _schemas first, retrying',
        );
      }
    }
  }

  /** Starts consuming the topic. Returns false if it does not exist. */
  #open(): Promise<boolean> {
    this.#opening ??= this.#tryToOpen().finally(() => {
      if (!this.#reading) this.#opening = undefined;
    });
    return this.#opening;
  }

  async #tryToOpen(): Promise<boolean> {
    const topics = await this.#admin.listTopics();
    if (!topics.some(({ name }) => name === TOPIC)) return false;
    // Skip aborted records. Compaction removes them, so nodes that had applied them would disagree with nodes
    // that start later.
    const consumer = this.#client.consumer({
      key: string,
      value: string,
      from: 'earliest',
      isolationLevel: 'read_committed',
      // Limit the fetch size, or startup would load a large topic into memory at once.
      maxPartitionFetchBytes: FETCH_BYTES,
      prefetchBytesMax: 2 * FETCH_BYTES,
    });
    // The state has applied records that a rewind or an unclean election has removed.
    consumer.on('truncated', () => {
      if (this.#reading === consumer) this.#startOver('the topic was truncated');
    });
    await consumer.assign([PARTITION]);
    this.#reading = consumer;
    this.#state = new RegistryState();
    this.#spellings = new KeySpellings();
    this.#nextOffset = 0;
    this.#recordsEndOffset = 0;
    void this.#read(consumer);
    return true;
  }

  /** Creates `_schemas`. An existing topic, such as one copied from Confluent's registry, is left unchanged. */
  async #create(): Promise<void> {
    const { brokers } = await this.#admin.describeCluster();
    const replicationFactor = Math.min(brokers.length, REPLICAS_MAX);
    const configs = { 'cleanup.policy': 'compact' };
    await this.#admin.createTopic({
      name: TOPIC,
      partitions: 1,
      replicationFactor,
      configs,
      ifNotExists: true,
      allowsOffline: true,
    });
  }

  async #read(consumer: Consumer<string, string>): Promise<void> {
    try {
      const topicId = consumer.topicId(PARTITION);
      while (this.#reading === consumer) {
        await this.#poll(consumer);
        // The consumer follows a recreated topic, in which the same ids can mean other schemas.
        if (consumer.topicId(PARTITION) !== topicId) throw new Error('the topic was recreated');
        const position = await consumer.position(PARTITION);
        if (this.#reading !== consumer) return;
        this.#nextOffset = position;
        for (const { offset, resolve } of this.#waiters) if (offset <= this.#nextOffset) resolve();
        this.#waiters = this.#waiters.filter(({ offset }) => offset > this.#nextOffset);
      }
    } catch (error) {
      if (this.#reading === consumer) this.#startOver(asError(error).message);
    }
  }

  /**
   * Applies the next records. Invalid records and oversized batches are skipped, so that they cannot block
   * the registry.
   */
  async #poll(consumer: Consumer<string, string>): Promise<void> {
    try {
      const skipped: number[] = [];
      const records = await consumer.poll(POLL_MS);
      if (this.#reading !== consumer) return;
      for (const { key, value, offset } of records) {
        this.#recordsEndOffset = offset + 1;
        const record = readRecord(key, value);
        if (record && key !== null) {
          this.#state.apply(record);
          this.#spellings.note(key, record);
        } else skipped.push(offset);
      }
      if (skipped.length > 0)
        this.#logger.warn(
          { topic: TOPIC, offset: skipped[0], count: skipped.length },
          'Skipped a record that is not a valid registry record',
        );
    } catch (error) {
      const limit = [error, asError(error).cause].find((each) => each instanceof BatchLimitError);
      if (!limit) throw error;
      this.#logger.warn({ topic: TOPIC, offset: limit.baseOffset, reason: limit.message }, 'Skipped a batch');
      consumer.seek({ ...PARTITION, offset: limit.lastOffset + 1 });
    }
  }

  #untilRead(offset: number): Promise<void> {
    if (offset <= this.#nextOffset) return Promise.resolve();
    return new Promise((resolve, reject) => this.#waiters.push({ offset, resolve, reject }));
  }

  /** Stops consuming. The next request rebuilds the state from the start of the topic. */
  #startOver(reason: string): void {
    this.#logger.warn({ topic: TOPIC, reason }, 'Reloading the schemas from the start of the topic');
    void this.#reading?.close();
    this.#reading = undefined;
    this.#opening = undefined;
    this.#nextOffset = 0;
    for (const { reject } of this.#waiters.splice(0)) reject(new Error(reason));
  }
}

const isWriteConflict = (error: unknown) =>
  error instanceof ClientError && error.code === 'END_OFFSET_CHANGED';

const isTooLarge = (error: unknown): error is ClientError =>
  error instanceof ClientError && error.cause instanceof KafkaError && TOO_LARGE.has(error.cause.code);

function unavailable(error: unknown): RegistryError {
  if (error instanceof RegistryError) return error;
  // A standby, a mirror's target and a former primary reject writes only until they are promoted.
  const rejection = [error, asError(error).cause].find(
    (each): each is KafkaError => each instanceof KafkaError && each.code === 'POLICY_VIOLATION',
  );
  if (rejection)
    return new RegistryError(
      UNAVAILABLE,
      `The schemas cannot be written here now: ${rejection.message}`,
      503,
    );
  return new RegistryError(
    UNAVAILABLE,
    `The schemas cannot be read or written now: ${asError(error).message}`,
  );
}
