/**
 * Writes the records of a request. This node checks the caller's ACLs, key patterns and quotas. It then acts as
 * an idempotent producer, and the partition leaders validate the batches as they do for any client.
 */

import type { TopicImage } from '../core/cluster/metadata/image.ts';
import { isTimeGuessed, TIME_NOT_AGREED } from '../core/platform/time/agreed-time.ts';
import { sleep } from '../core/platform/time/retry.ts';
import { ERROR_CODE, errorFor } from '../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../core/protocol/feature-levels.ts';
import { InitProducerId } from '../core/protocol/messages/init-producer-id.ts';
import { END_USER_IDS_START, randomEndUserProducerId } from '../core/protocol/records/producer-id-ranges.ts';
import { RECORD_BATCH_HEADER_BYTES } from '../core/protocol/records/record-batch.ts';
import { sizeAsBatch } from '../core/protocol/records/record-batch-builder.ts';
import { roundTripsOfWrite } from '../core/security/end-user-limiter.ts';
import { keyMatcher, scopeAdvice } from '../core/security/key-scope.ts';
import { IDEMPOTENCY_TOPIC } from '../core/server/apis/auth/http-access.ts';
import { scopedRecordFault } from '../core/server/apis/auth/key-access.ts';
import { JobAccess } from '../queues/access/job-access.ts';
import { changesInBatch, takesInstructions } from '../queues/access/job-changes.ts';
import { type Batch, batchesOf, type Layout, layoutOf, type NewRecord, sizeOf } from './batches.ts';
import { CURSORS_TOPIC } from './checkpoints.ts';
import { type Claim, carryOver } from './claim.ts';
import { at, badRequest, HttpError, invalidRecord, throttled, tooLarge, unavailable } from './errors.ts';
import type { Call, HttpApiHost } from './host.ts';
import { fingerprintOf, IdempotencyKeys, idempotencyIdOf } from './idempotency.ts';
import type { Appended, Leaders } from './leaders.ts';
import {
  authorize,
  checkNotMoved,
  checkNotStandby,
  denial,
  findTopic,
  noPartition,
  noTopic,
} from './topics.ts';
import { withTraceContext } from './trace-context.ts';

export interface Written {
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: number;
  /** True if a delay topic ignored the record, because its id was in use. */
  readonly ignored?: true;
}

export interface WriteResult {
  /** The outcome of each record, in the order of the request. */
  readonly outcomes: readonly (Written | HttpError)[];
  /** The headers to add to the response. */
  readonly headers: Readonly<Record<string, string>>;
}

interface WriteOptions {
  /** If true, a retry with the same Idempotency-Key may have other headers, such as a new signature. */
  readonly ignoresHeaders?: boolean;
}

/** What identifies a request with an Idempotency-Key. */
interface Attempt extends WriteOptions {
  readonly id: string;
  /** A new claim gets the first, and an existing claim may have any. */
  readonly fingerprints: readonly [string, ...string[]];
}

type Producer = Pick<Layout, 'producerId' | 'producerEpoch'>;
type BatchResult = Appended | HttpError;

const PRODUCER_EPOCH_MAX = 32_766;
/** A partition remembers the offsets of this many batches per producer. */
const REMEMBERED_BATCHES = 5;
/** A request waits this long for its quota, and is rejected if that is not enough. */
const QUOTA_WAIT_MS_MAX = 5_000;
/** The work for each further partition of a request, which is too scattered to measure. */
const PARTITION_WORK_MS = 0.1;
/** A claim is looked up, written, read back and completed. */
const CLAIM_ROUND_TRIPS = 4;

export class RecordWriter {
  readonly #host: HttpApiHost;
  readonly #leaders: Leaders;
  readonly #keys: IdempotencyKeys;
  /** Each request borrows a producer id with a new epoch, so its sequence numbers start at 0 (KIP-360). */
  readonly #idle: Producer[] = [];
  /** Nodes limit the states of these ids separately, so end users cannot take the room of services. */
  readonly #idleScoped: Producer[] = [];

  constructor(host: HttpApiHost, leaders: Leaders) {
    this.#host = host;
    this.#leaders = leaders;
    this.#keys = new IdempotencyKeys(host, this.#leaders);
  }

  /** If this throws, the call has written no record. */
  async write(call: Call, given: readonly NewRecord[], options: WriteOptions = {}): Promise<WriteResult> {
    const { context, random } = this.#host;
    const id = idempotencyIdOf(call);
    const topics = await checkRecords(call, given);
    checkNotMoved(this.#host);
    for (const topic of topics) checkNotStandby(this.#host, topic);
    const isScoped = topics.some(({ name }) => authorize(call, 'write', name));
    // The clock of a key-scoped writer is not believed, because timestamps decide on retention and the newest record.
    const records = isScoped ? given.map((record) => ({ ...record, timestamp: undefined })) : given;
    const traced = withTraceContext(call, records);
    await chargeQuotas(call, sizeOf(traced ?? records));
    if (isTimeGuessed(context.clock)) throw unavailable(TIME_NOT_AGREED);
    const layout: Layout = {
      ...(isScoped || call.budget.endUser !== undefined
        ? this.#scopedProducer()
        : (this.#idle.pop() ?? (await this.#newProducer()))),
      timestamp: Math.floor(context.clock.wallMs()),
      topics: topics.map((topic) => layoutOf(topic, Math.floor(random.float() * topic.partitions.length))),
    };
    if (id !== undefined)
      return context.keyedWrites.run(() => {
        checkNotMoved(this.#host);
        const attempt = { ...options, id, fingerprints: this.#fingerprintsOf(given, options) };
        return this.#writeOnce(call, attempt, records, traced, layout, topics[0] as TopicImage);
      });
    const batches = batchesOf(records, layout, traced);
    const results = await this.#append(call, batches);
    // After a failure the id may be fenced.
    if (results.every(isAppended)) this.#release(layout);
    return { outcomes: outcomesOf(call, records, layout, batches, results), headers: {} };
  }

  #fingerprintsOf(records: readonly NewRecord[], { ignoresHeaders }: WriteOptions): Attempt['fingerprints'] {
    const whole = fingerprintOf(records);
    if (!ignoresHeaders) return [whole];
    const bare = fingerprintOf(records.map((record) => ({ ...record, headers: [] })));
    const { featureLevel } = this.#host.context.image();
    return featureLevel >= FEATURE_LEVEL.resignedWebhooks ? [bare, whole] : [whole, bare];
  }

  async #writeOnce(
    call: Call,
    { id, fingerprints, ignoresHeaders }: Attempt,
    records: readonly NewRecord[],
    traced: readonly NewRecord[] | undefined,
    own: Layout,
    topic: TopicImage,
  ): Promise<WriteResult> {
    let batches = batchesOf(records, own, traced);
    if (batches.some(({ length }) => length > REMEMBERED_BATCHES))
      throw tooLarge(
        `a request with an Idempotency-Key may write at most ${REMEMBERED_BATCHES} batches to a partition; send smaller requests`,
      );
    call.budget.charge({ roundTrips: CLAIM_ROUND_TRIPS });
    const log = await this.#keys.open(topic);
    const isEndUser = call.budget.endUser !== undefined;
    let claim = await log.claim(id, fingerprints[0], own, isEndUser);
    // The node may also find a claim of an earlier request, with the same producer id and a lower epoch. A cluster
    // that this one continues has issued the same producer ids, but for other topic ids.
    const isOwn = ({ layout }: Claim) =>
      layout.producerId === own.producerId &&
      layout.producerEpoch === own.producerEpoch &&
      topicsOf(layout) === topicsOf(own);
    if (!fingerprints.includes(claim.fingerprint)) {
      this.#release(own);
      throw new HttpError(
        422,
        'IDEMPOTENCY_KEY_REUSED',
        'this Idempotency-Key was used for other records; use a new key for each new request',
      );
    }
    let kept: readonly (Appended | undefined)[] = [];
    if (topicsOf(claim.layout) !== topicsOf(own)) {
      // The claim may come from a node that knows newer topics, and only a retry can use those.
      const { catchUp, image } = this.#host.context;
      await catchUp.confirm();
      if (own.topics.some(({ id, name }) => image().topicByName(name)?.id !== id))
        throw unavailable('the topic was replaced during the request, and nothing was written');
    }
    // Only the topics of `own` were authorized.
    while (topicsOf(claim.layout) !== topicsOf(own)) {
      const carried = carryOver(this.#host.context.image(), claim, own, batchesOf(records, claim.layout));
      kept = carried.kept;
      if (!kept.includes(undefined)) break;
      // A further claim lets exactly one retry write the lost batches.
      call.budget.charge({ roundTrips: CLAIM_ROUND_TRIPS });
      claim = await log.claim(`${claim.id}+`, claim.fingerprint, carried.layout, isEndUser);
    }
    const { layout } = claim;
    const isFirst = isOwn(claim);
    if (!isFirst) this.#release(own);
    // A consumer compares the time in a signature with that of its record, so a new signature needs a new timestamp.
    const { timestamp } = ignoresHeaders ? own : layout;
    if (!isFirst || kept.length > 0) batches = batchesOf(records, { ...layout, timestamp }, traced);
    let results: readonly BatchResult[] = claim.appended ?? (await this.#append(call, batches, kept));
    try {
      // A concurrent attempt may have finished and reused the producer id, which fences this attempt.
      if (!results.every(isAppended)) results = (await log.find(id))?.appended ?? results;
      else if (!claim.appended) {
        await log.complete({ ...claim, appended: results });
        if (isFirst) this.#release(own);
      }
    } catch (error) {
      // The producer id is never reused in this case, so the leaders can still deduplicate a retry.
      call.report(error);
    }
    const headers = isFirst ? {} : { 'idempotent-replayed': 'true' };
    return { outcomes: outcomesOf(call, records, layout, batches, results), headers };
  }

  /**
   * Writes the partitions concurrently. A failed batch also fails the later batches of its partition. `kept` has the
   * results of the batches that are already written.
   */
  async #append(
    call: Call,
    partitions: readonly Batch[][],
    kept: readonly (Appended | undefined)[] = [],
  ): Promise<BatchResult[]> {
    const written = new Map(kept.length > 0 ? partitions.flat().map((batch, at) => [batch, kept[at]]) : []);
    call.budget.charge({
      workMs: (partitions.length - 1) * PARTITION_WORK_MS,
      roundTrips: partitions
        .flat()
        .reduce((sum, { bytes, indexes }) => sum + roundTripsOfWrite(bytes.length, indexes.length), 0),
    });
    const appendInOrder = async (batches: readonly Batch[]) => {
      const results: BatchResult[] = [];
      for (const batch of batches) {
        const last = results.at(-1);
        const known = last instanceof HttpError ? last : written.get(batch);
        results.push(known ?? (await this.#appendAudited(call, batch).catch(call.report)));
      }
      return results;
    };
    return (await Promise.all(partitions.map(appendInOrder))).flat();
  }

  /** The leader sees a request of this node, so only this node can name the caller. */
  #appendAudited({ from }: Call, batch: Batch): Promise<Appended> {
    const { image, audit } = this.#host.context;
    const topic = image().topics.get(batch.topicId);
    if (!topic || !takesInstructions(topic)) return this.#leaders.append(batch);
    const changes = changesInBatch(topic, batch.bytes);
    const report = (errorCode: number) => {
      for (const change of changes.after(errorCode)) audit.changedData('HTTP', from, change);
    };
    const appending = this.#leaders.append(batch);
    appending.then(
      () => report(ERROR_CODE.NONE),
      // An earlier attempt may have been appended, whatever the last one failed with.
      () => report(ERROR_CODE.REQUEST_TIMED_OUT),
    );
    return appending;
  }

  #scopedProducer(): Producer {
    return (
      this.#idleScoped.pop() ?? { producerId: randomEndUserProducerId(this.#host.random), producerEpoch: 0 }
    );
  }

  async #newProducer(): Promise<Producer> {
    const request = { transactionalId: null, transactionTimeoutMs: 0, producerId: -1, producerEpoch: -1 };
    const { errorCode, producerId, producerEpoch } = await this.#host.handle(
      InitProducerId,
      request,
      this.#host.self,
    );
    if (errorCode !== ERROR_CODE.NONE) throw errorFor(errorCode);
    return { producerId, producerEpoch };
  }

  #release({ producerId, producerEpoch }: Producer): void {
    const idle = producerId < END_USER_IDS_START ? this.#idle : this.#idleScoped;
    if (producerEpoch < PRODUCER_EPOCH_MAX) idle.push({ producerId, producerEpoch: producerEpoch + 1 });
  }
}

const topicsOf = ({ topics }: Layout): string => JSON.stringify(topics.map(({ name, id }) => [name, id]));

const contentBytesOf = (record: NewRecord): number => sizeAsBatch(record) - RECORD_BATCH_HEADER_BYTES;

const isAppended = (result: BatchResult): result is Appended => !(result instanceof HttpError);

/** Rejects the whole request for any fault that this node can detect. Returns the topics of the records. */
async function checkRecords(call: Call, records: readonly NewRecord[]): Promise<TopicImage[]> {
  const topics: TopicImage[] = [];
  const lastPartition = records.reduce((max, { partition = 0 }) => Math.max(max, partition), 0);
  for (const name of new Set(records.map(({ topic }) => topic))) {
    const topic = await findTopic(call.host, name, lastPartition);
    if (!topic) throw noTopic(name);
    const check = recordCheck(call, topic);
    records.forEach((record, index) => {
      if (record.topic === name) at(`record ${index + 1}`, () => check(record));
    });
    topics.push(topic);
  }
  return topics;
}

/** Returns a function that throws unless the caller may write a record and the topic can store it. */
export function recordCheck(call: Call, topic: TopicImage): (record: NewRecord) => void {
  const { name, config, partitions } = topic;
  const scope = authorize(call, 'write', name);
  if (name === IDEMPOTENCY_TOPIC || name === CURSORS_TOPIC) throw badRequest(`the topic ${name} is internal`);
  // A delayed record names its final key in a header, so its own key restricts nothing.
  if (scope && (config.delay || config.jobs))
    throw denial(
      call,
      'write',
      name,
      `, but a ${config.delay ? 'delay' : 'status'} topic requires an ACL without a key pattern`,
    );
  const { endUser } = call.budget;
  const { endUsers } = call.host.context;
  const isAllowed = scope && keyMatcher(scope);
  const jobs = JobAccess.forRecords(call.host.context, call.from, 'HTTP', topic);
  return (record) => {
    const { key, partition = 0 } = record;
    const forbidden = jobs?.ofRecord(topic, record);
    if (forbidden) throw forbidden;
    if (isAllowed && !isAllowed(key))
      throw denial(call, 'write', name, `, and not this key${scopeAdvice(scope)}`);
    const fault = scope && scopedRecordFault(record, topic);
    if (fault) throw badRequest(fault);
    if (partition >= partitions.length) throw noPartition(name, partition);
    if (config.isCompacted && key === null) throw invalidRecord(`the compacted topic ${name} requires a key`);
    if (endUser !== undefined && contentBytesOf(record) > endUsers.limits.endUserRecordBytesMax)
      throw tooLarge(`the record is larger than ${endUsers.report(endUser, 'endUserRecordBytesMax')}`);
    if (sizeAsBatch(record) > config.maxMessageBytes)
      throw tooLarge(
        `the record needs ${sizeAsBatch(record)} bytes, but max.message.bytes of ${name} is ${config.maxMessageBytes}`,
      );
  };
}

async function chargeQuotas(call: Call, bytes: number): Promise<void> {
  const { host, from } = call;
  // A `request_percentage` of 100 allows 1,000 ms per second.
  const usage = { producer_byte_rate: bytes, request_percentage: call.budget.busyMs / 10 };
  call.budget.busyMs = 0;
  for (let waitedMs = 0; ;) {
    const throttle = host.throttle.chargeUnlessExhausted(from, usage);
    if (!throttle) return;
    const { key, quota, waitMs } = throttle;
    waitedMs += waitMs;
    if (waitedMs > QUOTA_WAIT_MS_MAX) {
      throw throttled(`the quota ${key}=${quota} is exhausted for the next ${waitMs} ms`, waitMs);
    }
    await sleep(host.context.timers, waitMs);
    if (from.caller.closed) throw unavailable('the caller disconnected while it was throttled');
  }
}

function outcomesOf(
  call: Call,
  records: readonly NewRecord[],
  layout: Layout,
  batches: readonly Batch[][],
  results: readonly BatchResult[],
): WriteResult['outcomes'] {
  const outcomes = new Array<Written | HttpError>(records.length);
  for (const [number, { partition, indexes }] of batches.flat().entries()) {
    const result = results[number] as BatchResult;
    if (!isAppended(result)) {
      for (const index of indexes) outcomes[index] = result;
      continue;
    }
    const { baseOffset, logAppendTimeMs, skippedRecords = [] } = result;
    for (const [delta, index] of indexes.entries()) {
      const timestamp =
        logAppendTimeMs >= 0 ? logAppendTimeMs : (records[index]?.timestamp ?? layout.timestamp);
      outcomes[index] = { partition, offset: baseOffset + delta, timestamp };
    }
    for (const { batchIndex, errorCode, errorMessage } of skippedRecords) {
      const index = indexes[batchIndex] as number;
      outcomes[index] =
        errorCode === ERROR_CODE.NONE
          ? { ...(outcomes[index] as Written), ignored: true }
          : call.report(errorFor(errorCode, errorMessage));
    }
  }
  return outcomes;
}
