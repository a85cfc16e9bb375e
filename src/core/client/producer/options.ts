/** The options of a producer, and their defaults. */

import { COMPRESSION, type CompressionId, type CompressionName } from '../../protocol/codecs/compression.ts';
import { ClientError } from '../errors.ts';
import { limitRules, withLimits } from '../limits.ts';
import {
  check,
  checkedLater,
  integer,
  keyOf,
  knownOptions,
  oneOf,
  orNull,
  type Rules,
  rule,
} from '../option-rules.ts';
import type { Serializer, TextOrBytes } from '../serde.ts';
import type { Partitioner } from './partitioning.ts';

/**
 * The acknowledgement level of a write:
 * - `all`: every in-sync replica has the record, and has fsynced it unless the topic's `flush` is `os`.
 * - `1`: the leader has written the record.
 * - `0`: the record was sent, and the broker does not respond.
 */
export type Acks = 'all' | 1 | 0;

/** The numeric options of a producer. */
export type ProducerLimits = {
  /**
   * The time to wait for more records before sending a batch that is not full, in milliseconds (Kafka:
   * `linger.ms`). 0 disables the wait. By default, a batch is sent at once if no request to its leader is in
   * flight, and otherwise waits for at most 5 ms. While 32 or more records are unacknowledged, it waits for the
   * responses of all leaders that are about as fast as its own, for at most that leader's latency and 20 ms. With
   * `acks: 0`, the default is 5.
   */
  lingerMs: number;
  /**
   * The target size of a batch after compression, in bytes (Kafka: `batch.size`). Default 65,536. Maximum 16
   * MiB.
   */
  batchBytes: number;
  /**
   * The maximum total size of the batches in one request, in bytes (Kafka: `max.request.size`). A single
   * larger batch is sent alone. Default 1 MiB. Maximum 64 MiB.
   */
  requestBytesMax: number;
  /**
   * The size of the buffer for unacknowledged records, in bytes (Kafka: `buffer.memory`). When it is full, up
   * to the same amount can queue for space, and further sends fail with `BUFFER_EXHAUSTED`. Default 64 MiB.
   */
  bufferBytesMax: number;
  /**
   * The maximum time that a record waits for buffer space or metadata, and that a transaction waits for its
   * coordinator, in milliseconds (Kafka: `max.block.ms`). Default 60,000.
   */
  maxBlockMs: number;
  /**
   * The maximum time from the creation of a batch to its acknowledgement, including retries, in milliseconds
   * (Kafka: `delivery.timeout.ms`). Its records then fail with `DELIVERY_TIMEOUT`. Default 120,000.
   *
   * An expired batch that may have been written (`maybeWritten`) is still retried while later batches are in
   * flight, which prevents duplicates of those batches.
   */
  deliveryTimeoutMs: number;
  /**
   * The time to wait for the response to one request, in milliseconds (Kafka: `request.timeout.ms`). Default
   * 15,000.
   */
  requestTimeoutMs: number;
  /**
   * The maximum time that a transaction can stay open, in milliseconds (Kafka: `transaction.timeout.ms`). The
   * coordinator then aborts it and fences the producer. Brokers enforce an upper limit. Default 60,000.
   */
  transactionTimeoutMs: number;
  /**
   * The maximum number of in-flight Produce requests per node (Kafka:
   * `max.in.flight.requests.per.connection`). Default and maximum 5, the number of batches per partition that
   * brokers track for deduplication.
   */
  requestsInFlightMax: number;
};

const PRODUCER_DEFAULTS: ProducerLimits = {
  lingerMs: 5,
  batchBytes: 65_536,
  requestBytesMax: 1_048_576,
  bufferBytesMax: 67_108_864,
  maxBlockMs: 60_000,
  deliveryTimeoutMs: 120_000,
  requestTimeoutMs: 15_000,
  transactionTimeoutMs: 60_000,
  requestsInFlightMax: 5,
};

export const PRODUCER_RULES: Rules<ProducerOptions> = {
  ...limitRules(PRODUCER_DEFAULTS),
  acks: oneOf('all', 1, 0),
  transactionalId: orNull(rule('a non-empty string', (id) => typeof id === 'string' && id !== '')),
  partitioner: rule('a function, such as roundRobin()', (value) => typeof value === 'function'),
  compression: keyOf(COMPRESSION),
  compressionLevel: checkedLater,
  idempotent: checkedLater,
  key: checkedLater,
  value: checkedLater,
};

/** The key and value serializers. Each is optional for strings and bytes, and required for any other type. */
type Serializers<K, V> = ([K] extends [TextOrBytes]
  ? { readonly key?: Serializer<K> }
  : { readonly key: Serializer<K> }) &
  ([V] extends [TextOrBytes] ? { readonly value?: Serializer<V> } : { readonly value: Serializer<V> });

/**
 * The options of `client.producer()`, in addition to the numeric options in `ProducerLimits`. The options
 * `key` and `value` each take a `Serializer` (Kafka: `key.serializer`, `value.serializer`). Without them,
 * keys and values must be strings or bytes.
 */
export type ProducerOptions<K = TextOrBytes, V = TextOrBytes> = Partial<ProducerLimits> &
  Serializers<K, V> & {
    /** The acknowledgement that a write requires (Kafka: `acks`). Default `all`. */
    readonly acks?: Acks;
    /**
     * Prevents retries from duplicating or reordering records (Kafka: `enable.idempotence`). Requires `acks:
     * 'all'`, and defaults to true with that setting.
     */
    readonly idempotent?: boolean;
    /**
     * Makes the producer transactional (Kafka: `transactional.id`). Each running instance needs its own id: a
     * new producer with the same id fences the previous one and aborts its open transaction. Requires
     * `idempotent`. Unset by default.
     */
    readonly transactionalId?: string;
    /**
     * The compression codec: `none`, `gzip`, `snappy`, `lz4` or `zstd` (Kafka: `compression.type`). Default
     * `none`.
     */
    readonly compression?: CompressionName;
    /**
     * The compression level for gzip (1 to 9, default 6) or zstd (1 to 22, default 3). Higher levels are slower
     * and compress better (Kafka: `compression.gzip.level`, `compression.zstd.level`). Invalid with other
     * codecs.
     */
    readonly compressionLevel?: number;
    /**
     * A custom partitioner (Kafka: `partitioner.class`). By default, records are partitioned by the murmur2
     * hash of their key, and records without a key use the sticky partitioner.
     */
    readonly partitioner?: Partitioner<K, V>;
  };

type GeneralOptions = Omit<ProducerOptions, 'key' | 'value' | 'partitioner'>;

export interface ProducerSettings {
  readonly acks: -1 | 0 | 1;
  readonly idempotent: boolean;
  readonly transactionalId: string | null;
  readonly compression: CompressionId;
  readonly compressionLevel: number | undefined;
  readonly sendsWhenIdle: boolean;
  readonly limits: ProducerLimits;
}

/** Checks the options and fills in the defaults. */
export function producerSettings(options: ProducerOptions<never, never>): ProducerSettings {
  check('producer', knownOptions(PRODUCER_RULES), options);
  const { acks = 'all', idempotent = acks === 'all', transactionalId = null } = options;
  if (idempotent && acks !== 'all') {
    throw new ClientError('INVALID_CONFIG', `producer: idempotent needs acks 'all', not ${acks}`);
  }
  if (transactionalId !== null && !idempotent) {
    throw new ClientError('INVALID_CONFIG', "producer: transactionalId needs acks 'all' and idempotent");
  }
  const limits = withLimits('producer', PRODUCER_DEFAULTS, options, {
    lingerMs: { min: 0 },
    batchBytes: { min: 1, max: 16_777_216 },
    requestBytesMax: { min: 1, max: 67_108_864 },
    bufferBytesMax: { min: 1 },
    maxBlockMs: { min: 0 },
    deliveryTimeoutMs: { min: 1 },
    requestTimeoutMs: { min: 1 },
    transactionTimeoutMs: { min: 1, max: 0x7fff_ffff },
    requestsInFlightMax: { min: 1, max: 5 },
  });
  // With `acks: 0`, no request stays in flight, so only the linger can collect records into batches.
  const sendsWhenIdle = options.lingerMs === undefined && acks !== 0;
  return {
    acks: acks === 'all' ? -1 : acks,
    idempotent,
    sendsWhenIdle,
    transactionalId,
    ...compressionOf(options),
    limits,
  };
}

const LEVEL_MAX: { readonly [name in CompressionName]?: number } = { gzip: 9, zstd: 22 };

function compressionOf({
  compression = 'none',
  compressionLevel,
}: GeneralOptions): Pick<ProducerSettings, 'compression' | 'compressionLevel'> {
  if (compressionLevel !== undefined) {
    const max = LEVEL_MAX[compression];
    if (max === undefined) {
      throw new ClientError('INVALID_CONFIG', `producer: compression ${compression} has no levels`);
    }
    check(`producer with ${compression}`, knownOptions({ compressionLevel: integer(1, max) }), {
      compressionLevel,
    });
  }
  return { compression: COMPRESSION[compression], compressionLevel };
}
