/** The checks that a produced batch passes, in order, before it is appended to its partition. */

import type { MetadataImage, TopicImage } from '../../cluster/metadata/image.ts';
import { resolveTopic, unknownTopic } from '../../cluster/metadata/resolve-topic.ts';
import { frozenAppendError, movedReason, redirectOf } from '../../cluster/metadata/sections/freezes.ts';
import { mirroredTopicMessage } from '../../cluster/metadata/sections/topics.ts';
import { readInt8, readInt16, readInt64 } from '../../protocol/bytes/bytes.ts';
import { COMPRESSION } from '../../protocol/codecs/compression.ts';
import { type Decompressor, decompress } from '../../protocol/codecs/decompression.ts';
import { ERROR_CODE, type ErrorName, KafkaError } from '../../protocol/errors/errors.ts';
import { Produce, type ProduceRequest } from '../../protocol/messages/produce.ts';
import {
  ATTRIBUTE,
  compressionOf,
  FIELD,
  RECORD_BATCH_HEADER_BYTES,
  RECORD_BATCH_MAGIC,
} from '../../protocol/records/record-batch.ts';
import { NODE } from '../../security/principal.ts';
import type { ProducedPartition } from '../../storage/replication/partition-leader.ts';
import { produceRejection } from '../../storage/replication/rejections.ts';
import type { Verification } from '../../storage/replication/types.ts';
import { IDEMPOTENCY_TOPIC } from './auth/http-access.ts';
import { admittedProducerId, transactionHolderError } from './auth/producer-access.ts';
import { plainRecordsOf, withRecords } from './compression/batch-rewrite.ts';
import type { BrokerContext } from './context.ts';
import { hasPartition } from './metadata-catch-up.ts';
import { isApplication, isAtLeast, isPeer, type RequestContext } from './request-context.ts';
import type { ScopedCopy, ScopedWrites } from './scoped-writes.ts';
import { verifyTransaction } from './transactions/verification.ts';
import { sharedOnce } from './validation/decompression-limiter.ts';
import { FirstSequence } from './validation/first-sequences.ts';
import { placementError } from './validation/key-placement.ts';
import { narrowedRecords, narrowHeader } from './wide-timestamps.ts';

export type PartitionData = ProduceRequest['topicData'][number]['partitionData'][number];

export interface Problem {
  readonly code: ErrorName;
  readonly message: string;
}

/** The state that the partitions of one topic in a request share. */
export interface TopicWrite {
  readonly context: BrokerContext;
  readonly request: ProduceRequest;
  readonly from: RequestContext;
  /** The reason why the whole request is invalid, if it is. */
  readonly problem: Problem | undefined;
  readonly scopedWrites: ScopedWrites;
  /** The name and the id as the request gives them. */
  readonly name: string;
  readonly topicId: string;
  /** Undefined while this broker's metadata lacks the topic. */
  found: TopicImage | undefined;
}

/** Checks the records of a writer whose permission depends on them. */
interface ContentAccess {
  /** True if the role `adder` has admitted the request. */
  readonly onlyAdds: boolean;
  ofBatch(topic: TopicImage, batch: Uint8Array, decompressor: Decompressor): KafkaError | undefined;
}

/** One partition's batch on its way through the steps. */
export class PartitionWrite {
  readonly shared: TopicWrite;
  data: PartitionData;
  /** The batch as the producer sent it. */
  readonly sent: Uint8Array | undefined;
  /** Set if the caller may write only some keys of the topic. */
  scoped: ScopedCopy | KafkaError | undefined = undefined;
  /** Set if the caller's permission depends on the records. */
  access: ContentAccess | undefined = undefined;
  /** Set if the caller may not write these records. */
  denial: KafkaError | undefined = undefined;
  /** The topic for which `scoped` was determined. */
  checkedTopicId: string | undefined = undefined;
  /** The batch in the codec of the topic. It replaces the one in `data` when all checks have passed. */
  converted: Uint8Array | undefined = undefined;
  decompressor: Decompressor;
  /** The log applies this rejection after its own checks, so that a corrupt batch is reported as corrupt. */
  rejection: KafkaError | undefined = undefined;
  firstSequence: FirstSequence | undefined = undefined;
  verification: Verification | undefined = undefined;
  #topic: TopicImage | undefined = undefined;

  constructor(shared: TopicWrite, data: PartitionData, decompressor: Decompressor) {
    this.shared = shared;
    this.data = data;
    this.sent = data.records[0];
    this.decompressor = decompressor;
  }

  get topic(): TopicImage {
    // Not an assertion, which would stop the node: this state ends with its request.
    if (!this.#topic) throw new Error('checkTopic must precede the steps that use the topic');
    return this.#topic;
  }

  /** `checkTopic` fixes the topic, because another partition's wait for metadata may replace `shared.found`. */
  set topic(topic: TopicImage) {
    this.#topic = topic;
  }

  /** Valid after `checkBatch`. */
  get batch(): Uint8Array {
    return this.data.records[0] as Uint8Array;
  }

  reject(code: ErrorName, message?: string): ProducedPartition {
    return produceRejection(undefined, this.data.index, code, message);
  }
}

export type Outcome = ProducedPartition | Promise<ProducedPartition>;
export type Next = (write: PartitionWrite) => Outcome;

/**
 * A step rejects the batch or calls `next` once. It calls `next` synchronously unless it has to wait, because
 * batches must reach the log in the order of their requests.
 */
type Step = (write: PartitionWrite, next: Next) => Outcome;

/** The steps of a feature, by their place among those of the core. */
export interface FeatureSteps {
  /** Sets the `access` of a write. */
  readonly identify?: Step;
  /** Sets the `rejection` of a write. It may wait, and must resume its batches in order. */
  readonly validate?: Step;
  /** Sees each authorized write and its result. */
  readonly audit?: Step;
  /** May append the batch itself instead of calling `next`. */
  readonly append?: Step;
}

const stepsWith = (at: (place: keyof FeatureSteps) => Step[]): Step[] => [
  // It may wait, and resumes its batches in order.
  awaitMetadata,
  // It precedes every step that reads a batch's header.
  narrowTimestamps,
  ...at('identify'),
  // It precedes every step that decompresses the batch of a key-scoped writer.
  copyScoped,
  checkContent,
  checkPlacement,
  ...at('validate'),
  // It too may wait, and resumes its batches in order. It follows the steps that replace the batch.
  applyCompression,
  // It must see every rejection, in the order in which the batches resumed.
  trackFirstSequence,
  checkRequest,
  checkTopic,
  checkBatch,
  authorizeWriter,
  ...at('audit'),
  // It is the last check, because it may ask the coordinator and add the partition to the transaction.
  checkTransaction,
  ...at('append'),
];

/** Runs one partition's data through the steps, and appends it. */
export type Admit = (shared: TopicWrite, data: PartitionData, decompressor: Decompressor) => Outcome;

/** The steps are linked once instead of for each batch. Closures that only a wait needs are in separate functions. */
export function admissionWith(features: readonly FeatureSteps[]): Admit {
  const steps = stepsWith((place) => features.flatMap((each) => each[place] ?? []));
  const runSteps = steps.reduceRight<Next>((next, step) => (write) => step(write, next), append);
  return (shared, data, decompressor) => runSteps(new PartitionWrite(shared, data, decompressor));
}

/**
 * A partition that is not yet in this broker's metadata waits for it, while the others are appended at once. If
 * the whole request waited, a later request could append to one of those other partitions first.
 */
function awaitMetadata(write: PartitionWrite, next: Next): Outcome {
  const { found } = write.shared;
  return found && write.data.index < found.partitions.length ? next(write) : afterCatchUp(write, next);
}

function afterCatchUp(write: PartitionWrite, next: Next): Outcome {
  const { context, topicId, name } = write.shared;
  const until = (image: MetadataImage) => hasPartition(image, topicId, name, write.data.index);
  if (until(context.image())) return next(write);
  const resume = () => {
    write.shared.found = resolveTopic(context.image(), topicId, name);
    return next(write);
  };
  return context.catchUp.confirm({ until }).then(resume, resume);
}

function narrowTimestamps(write: PartitionWrite, next: Next): Outcome {
  const { context, from, found } = write.shared;
  const { sent, data } = write;
  if (found?.config.timestampType !== 'LogAppendTime' || !sent) return next(write);
  if (!narrowHeader(sent, Math.floor(context.clock.wallMs()))) return next(write);
  // `copyScoped` rewrites the records of such a writer, within that writer's own limits.
  if (context.access.keyScope(from, 'write', found.name)) return next(write);
  write.decompressor = sharedOnce(write.decompressor);
  const records = plainRecordsOf(sent, write.decompressor);
  const narrowed = records && narrowedRecords(records);
  if (narrowed)
    write.data = { ...data, records: data.records.with(0, withRecords(sent, COMPRESSION.none, narrowed)) };
  return next(write);
}

/**
 * Enforces the `orByKey` of the API's access rule, and replaces the batch of such a writer with the node's copy.
 * `authorizeWriter` returns a rejection, because `trackFirstSequence` must see it.
 */
function copyScoped(write: PartitionWrite, next: Next): Outcome {
  const { scopedWrites, found } = write.shared;
  const { data } = write;
  write.checkedTopicId = found?.id;
  if (write.access?.onlyAdds) return next(write);
  write.scoped = found && scopedWrites.copy(found, data.index, data.records);
  if (write.scoped && !(write.scoped instanceof KafkaError)) {
    write.data = { ...data, records: [write.scoped.bytes] };
    write.rejection = write.scoped.misplaced;
  }
  return next(write);
}

/** Finds the records that the caller may not write. `authorizeWriter` returns the rejection. */
function checkContent(write: PartitionWrite, next: Next): Outcome {
  const { found } = write.shared;
  const batch = write.data.records[0];
  if (!write.access || !found || !batch || write.scoped) return next(write);
  write.decompressor = sharedOnce(write.decompressor);
  write.denial = write.access.ofBatch(found, batch, write.decompressor);
  return next(write);
}

function checkPlacement(write: PartitionWrite, next: Next): Outcome {
  const { found } = write.shared;
  const [batch] = write.data.records;
  // `copyScoped` has checked the keys of a key-scoped writer.
  if (!found?.config.placesKeys || !batch || write.scoped) return next(write);
  write.decompressor = sharedOnce(write.decompressor);
  write.rejection = placementError(batch, write.data.index, found.partitions.length, write.decompressor);
  return next(write);
}

function applyCompression(write: PartitionWrite, next: Next): Outcome {
  const { context, found } = write.shared;
  return found && context.compressor.concerns(found) ? compressed(write, found, next) : next(write);
}

function compressed(write: PartitionWrite, topic: TopicImage, next: Next): Outcome {
  const { shared, data, decompressor } = write;
  const { context, problem } = shared;
  const isRejected =
    (problem ?? write.rejection) !== undefined ||
    write.scoped instanceof KafkaError ||
    topic.isMirrored ||
    topic.partitions[data.index]?.leader !== context.nodeId;
  const batch = { topic, bytes: isRejected ? undefined : data.records[0], decompressor };
  return context.compressor.admit(batch, (conversion) => {
    // The topic may have been deleted, or have become the target of a mirror, during the wait.
    shared.found = resolveTopic(context.image(), shared.topicId, shared.name);
    write.converted = conversion.bytes;
    write.decompressor = conversion.decompressor;
    write.rejection ??= conversion.rejection;
    return next(write);
  });
}

/**
 * If a partition has no state for a producer id, a Kafka client may start at any sequence number. Odradek clients
 * do not need this exception, because they restart at sequence 0.
 */
function trackFirstSequence(write: PartitionWrite, next: Next): Outcome {
  const { from } = write.shared;
  if (from.caller.encoding === 'websocket') return next(write);
  const first = new FirstSequence(from.caller, write.shared, write.data.index, write.sent);
  write.firstSequence = first;
  if (!first.hasSequence) return next(write);
  // Record a failed validation now, without waiting for the append. A transactional batch is appended
  // asynchronously, so the producer's next batch could otherwise pass its sequence check before this
  // rejection is recorded.
  if (write.rejection) first.recordResult(ERROR_CODE[write.rejection.code]);
  const produced = next(write);
  if (!(produced instanceof Promise)) first.recordResult(produced.errorCode);
  else void produced.then(({ errorCode }) => first.recordResult(errorCode));
  return produced;
}

function checkRequest(write: PartitionWrite, next: Next): Outcome {
  const { problem } = write.shared;
  return problem ? write.reject(problem.code, problem.message) : next(write);
}

const isTool = (from: RequestContext): boolean =>
  from.caller.connectionId > 0 && !isApplication(from) && !isPeer(from);

function checkTopic(write: PartitionWrite, next: Next): Outcome {
  const { context, from, topicId, found: topic } = write.shared;
  // A topic that is being restored stays unknown until it is complete.
  if (!topic || topic.restoreId !== undefined) return write.reject(unknownTopic(topicId));
  const moved = redirectOf(context.image());
  // After a switch, the link may be reversed before a producer has followed the redirect.
  if (moved && topic.isMirrored && isApplication(from))
    return write.reject('NOT_ENOUGH_REPLICAS', movedReason(moved));
  // A tool is not redirected, so it would retry in vain.
  if (moved && isTool(from) && (topic.isMirrored || moved.topics.has(topic.id)))
    return write.reject('POLICY_VIOLATION', movedReason(moved));
  if (topic.isMirrored) return write.reject('POLICY_VIOLATION', mirroredTopicMessage(topic));
  const isReserved = topic.name === IDEMPOTENCY_TOPIC && from.caller.principal.type !== NODE && !isPeer(from);
  if (isReserved || context.virtualTopics.has(topic.id))
    return write.reject('INVALID_TOPIC_EXCEPTION', `${topic.name} is read-only`);
  const { length: partitions } = topic.partitions;
  if (write.data.index < 0 || write.data.index >= partitions)
    return write.reject('UNKNOWN_TOPIC_OR_PARTITION', `the topic has ${partitions} partitions`);
  write.topic = topic;
  return next(write);
}

/** KIP-110: zstd needs this version of Produce, because older consumers could not read it. */
const ZSTD_SINCE = 7;

/** Runs the checks that depend on the request's form and version. The log checks the batch's contents. */
function checkBatch(write: PartitionWrite, next: Next): Outcome {
  if (write.data.records.length !== 1)
    return write.reject('INVALID_RECORD', 'a request must contain exactly one record batch per partition');
  const { batch } = write;
  // Kafka 4 dropped the message formats 0 and 1. The format number is at the same position in all formats.
  if (batch.length > FIELD.magic && readInt8(batch, FIELD.magic) < RECORD_BATCH_MAGIC)
    return write.reject('INVALID_RECORD', `records must use message format ${RECORD_BATCH_MAGIC}`);
  const predatesZstd = !isAtLeast(write.shared.from, ZSTD_SINCE);
  if (predatesZstd && batch.length >= RECORD_BATCH_HEADER_BYTES && compressionOf(batch) === COMPRESSION.zstd)
    return write.reject('UNSUPPORTED_COMPRESSION_TYPE', `zstd requires version ${ZSTD_SINCE} of Produce`);
  return next(write);
}

/** Applies the outcome of `copyScoped`, or checks the producer id of a writer that may write all keys. */
function authorizeWriter(write: PartitionWrite, next: Next): Outcome {
  const { context, from } = write.shared;
  const { batch, scoped, denial } = write;
  if (denial) return write.reject(denial.code, denial.message);
  if (scoped instanceof KafkaError) {
    if (scoped.code === 'TOPIC_AUTHORIZATION_FAILED')
      context.audit.denied(Produce.name, from, [
        { operation: 'write', resourceType: 'topic', resource: write.topic.name },
      ]);
    return write.reject(scoped.code, scoped.message);
  }
  // Another partition's wait for metadata may have found a topic that `copyScoped` did not see.
  if (write.topic.id !== write.checkedTopicId) return write.reject('NOT_LEADER_OR_FOLLOWER');
  if (scoped) return withTimestamp(next(write), scoped.timestamp);
  // The log rejects a truncated batch, and the coordinator knows the producer id of a transaction.
  if (batch.length < RECORD_BATCH_HEADER_BYTES || isTransactionalBatch(batch)) return next(write);
  const admitted = admittedProducerId(context, from, readInt64(batch, FIELD.producerId), false);
  return admitted instanceof KafkaError ? write.reject(admitted.code, admitted.message) : next(write);
}

/** Reports the node's timestamp as for a topic with `LogAppendTime`, so that clients return it in place of their own. */
function withTimestamp(produced: Outcome, timestamp: number): Outcome {
  const stamped = (result: ProducedPartition) =>
    result.errorCode === ERROR_CODE.NONE && result.logAppendTimeMs < 0
      ? { ...result, logAppendTimeMs: timestamp }
      : result;
  return produced instanceof Promise ? produced.then(stamped) : stamped(produced);
}

function checkTransaction(write: PartitionWrite, next: Next): Outcome {
  const { transactionalId } = write.shared.request;
  return transactionalId !== null && isTransactionalBatch(write.batch)
    ? verified(write, transactionalId, next)
    : next(write);
}

function verified(write: PartitionWrite, transactionalId: string, next: Next): Outcome {
  const { context, from } = write.shared;
  const { batch } = write;
  const [id, epoch] = [readInt64(batch, FIELD.producerId), readInt16(batch, FIELD.producerEpoch)];
  const foreign = transactionHolderError(context, from, transactionalId, id, epoch);
  if (foreign) return write.reject(foreign.code, foreign.message);
  // The freeze aborts the transaction, and the coordinator's verdict would make the producer give up.
  const frozen = frozenAppendError(context.image(), write.topic.id);
  if (frozen) return write.reject(frozen.code, frozen.message);
  const verifying = verifyTransaction(
    context,
    transactionalId,
    write.topic,
    write.data.index,
    write.batch,
    from,
  );
  if (!verifying) return next(write);
  return verifying.then(({ error, verification }) => {
    if (error !== 'NONE') return write.reject(error, 'the coordinator did not confirm the transaction');
    write.verification = verification;
    return next(write);
  });
}

function append(write: PartitionWrite): Outcome {
  const { shared, topic, data } = write;
  const { acks, timeoutMs } = shared.request;
  const records = write.converted ? [write.converted] : data.records;
  const options = optionsOf(write);
  // The response may wait long for the followers, and must not keep the decompressed records in memory meanwhile.
  write.converted = undefined;
  write.decompressor = decompress;
  return shared.context.replicas.produce(topic.id, data.index, records, acks, timeoutMs, options);
}

/** Call it immediately before the append, because a rejection of an earlier batch changes `allowAnySequence`. */
export const optionsOf = ({
  shared: { context, from },
  data,
  firstSequence,
  scoped,
  verification,
  decompressor,
  rejection,
}: PartitionWrite) => ({
  allowAnySequence: firstSequence?.isAcceptable ?? false,
  earlierRejection: firstSequence?.earlierRejection,
  endUser: context.access.endUserOf(from),
  formerProducerId: scoped instanceof KafkaError ? undefined : scoped?.formerProducerId,
  verification,
  expectedEndOffset: data.expectedEndOffset,
  decompressor,
  rejection,
});

export const isTransactionalBatch = (batch: Uint8Array): boolean =>
  batch.length >= RECORD_BATCH_HEADER_BYTES &&
  (readInt16(batch, FIELD.attributes) & ATTRIBUTE.transactional) !== 0;
