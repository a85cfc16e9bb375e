/** Applies the rules of `auth/key-access.ts` and the limits of end users to the batches of one produce request. */

import type { TopicImage } from '../../cluster/metadata/image.ts';
import { isTimeGuessed, TIME_NOT_AGREED } from '../../platform/time/agreed-time.ts';
import { DecompressionLimitError } from '../../protocol/codecs/corrupt.ts';
import { type Decompressor, decompressWithin } from '../../protocol/codecs/decompression.ts';
import { codeOf, KafkaError } from '../../protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import { OWNED_IDS_START } from '../../protocol/records/producer-id-ranges.ts';
import { ATTRIBUTE, type RecordBatchHeader, readBatchHeader } from '../../protocol/records/record-batch.ts';
import { type Cost, isViolation, roundTripsOfWrite } from '../../security/end-user-limiter.ts';
import { type ScopedBatch, scopedBatch } from './auth/key-access.ts';
import { admittedProducerId } from './auth/producer-access.ts';
import type { BrokerContext } from './context.ts';
import type { RequestContext } from './request-context.ts';

export interface ScopedCopy extends ScopedBatch {
  /** The timestamp of all its records. */
  readonly timestamp: number;
  /** The id that the writer sent, if it dates from before ids had owners and were replaced in the log. */
  readonly formerProducerId: number | undefined;
}

/** Starting a codec takes about as long as decoding this many bytes. */
const BATCH_COST_BYTES_MIN = 4096;
/** A record's encoding is at most twice as long as the size that counts for the limit, plus this many bytes. */
const RECORD_FRAMING_BYTES_MAX = 64;

export class ScopedWrites {
  readonly #context: BrokerContext;
  readonly #from: RequestContext;
  readonly #shared: Decompressor;
  #decompressedBytes = 0;

  /** @param shared The decompressor for services. End users must not spend the node's budget behind it. */
  constructor(context: BrokerContext, from: RequestContext, shared: Decompressor) {
    this.#context = context;
    this.#from = from;
    this.#shared = shared;
  }

  /** Returns undefined if the caller may write all keys of the topic. */
  copy(
    topic: TopicImage,
    partition: number,
    records: readonly Uint8Array[],
  ): ScopedCopy | KafkaError | undefined {
    const { access, clock, endUsers } = this.#context;
    const from = this.#from;
    const scope = access.keyScope(from, 'write', topic.name);
    if (!scope) return undefined;
    const [batch] = records;
    if (!batch || records.length > 1)
      return new KafkaError(
        'INVALID_RECORD',
        'a request must contain exactly one record batch per partition',
      );
    if (isTimeGuessed(clock)) return new KafkaError('NOT_ENOUGH_REPLICAS', TIME_NOT_AGREED);
    const user = access.endUserOf(from);
    const timestamp = Math.floor(clock.wallMs());
    const { encoding, catalogueVersion = 0 } = from.caller;
    const knowsCode = encoding === 'websocket' && catalogueVersion >= FEATURE_LEVEL.producerIdOwners;
    let formerProducerId: number | undefined;
    const copy = scopedBatch(batch, {
      scope,
      topic,
      partition,
      timestamp,
      misplacedCode: knowsCode ? 'WRONG_PARTITION' : 'INVALID_RECORD',
      explain: (detail) => access.explain(from, 'write', 'topic', topic.name, detail),
      producerIdFor: (header) => {
        const stored = this.#producerIdFor(header);
        const { producerId: sent } = header;
        if (stored !== sent && sent < OWNED_IDS_START) formerProducerId = sent;
        return stored;
      },
      decompressorFor: ({ recordCount }) =>
        user === undefined ? this.#shared : this.#decompressorFor(user, topic, recordCount),
      checkRecordSize: (bytes) => {
        if (user !== undefined && bytes > endUsers.limits.endUserRecordBytesMax)
          throw this.#recordTooLarge(user);
      },
    });
    if (user !== undefined) endUsers.charge(user, costOf(copy));
    return copy instanceof KafkaError ? copy : { ...copy, timestamp, formerProducerId };
  }

  #producerIdFor({ producerId, attributes }: RecordBatchHeader): number {
    // The markers of a transaction carry the id that its coordinator knows.
    if ((attributes & ATTRIBUTE.transactional) !== 0) return producerId;
    const admitted = admittedProducerId(this.#context, this.#from, producerId, true);
    if (admitted instanceof KafkaError) throw admitted;
    return admitted;
  }

  #decompressorFor(user: string, topic: TopicImage, recordCount: number): Decompressor {
    const { endUsers } = this.#context;
    const { endUserRecordBytesMax, endUserRequestBytesMax } = endUsers.limits;
    const { maxMessageBytes } = topic.config;
    const recordsBytesMax = Math.max(1, recordCount) * (2 * endUserRecordBytesMax + RECORD_FRAMING_BYTES_MAX);
    const bytesMax = Math.min(recordsBytesMax, maxMessageBytes, endUserRequestBytesMax);
    return (compression, body) => {
      if (this.#decompressedBytes >= endUserRequestBytesMax)
        throw new KafkaError(
          'REQUEST_TIMED_OUT',
          `the batches of the request decompress to more than ${endUsers.report(user, 'endUserRequestBytesMax')}; retry this batch in a smaller request`,
        );
      // A codec that fails does not report its output size, so a failure is charged the whole allowance.
      let costBytes = bytesMax;
      try {
        const decompressed = decompressWithin(compression, body, Math.max(bytesMax, BATCH_COST_BYTES_MIN));
        costBytes = decompressed.costBytes;
        return decompressed.records;
      } catch (error) {
        if (!(error instanceof DecompressionLimitError)) throw error;
        if (bytesMax === recordsBytesMax) throw this.#recordTooLarge(user);
        const limit =
          bytesMax === maxMessageBytes
            ? `max.message.bytes (${maxMessageBytes})`
            : endUsers.report(user, 'endUserRequestBytesMax');
        throw new KafkaError(
          'MESSAGE_TOO_LARGE',
          `the batch decompresses to more than ${limit}; send smaller batches`,
        );
      } finally {
        this.#decompressedBytes += Math.max(costBytes, BATCH_COST_BYTES_MIN);
        // The listener has charged the compressed bytes.
        endUsers.charge(user, { bytes: Math.max(0, costBytes - body.length) });
      }
    };
  }

  #recordTooLarge(user: string): KafkaError {
    const limit = this.#context.endUsers.report(user, 'endUserRecordBytesMax');
    return new KafkaError('MESSAGE_TOO_LARGE', `the key, value and headers of a record exceed ${limit}`);
  }
}

function costOf(copy: ScopedBatch | KafkaError): Cost {
  if (copy instanceof KafkaError) return { violations: Number(isViolation(codeOf(copy))) };
  return { roundTrips: roundTripsOfWrite(copy.bytes.length, readBatchHeader(copy.bytes).recordCount) };
}
