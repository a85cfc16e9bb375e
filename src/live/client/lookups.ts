/** Reads records by key for `client.get` and `client.getLast`. Any node serves a lookup, so they use the home node. */

import type { ConsumerRecord } from '../../core/client/consumer/options.ts';
import { ClientError, closedError, DeserializationError, isRetriable } from '../../core/client/errors.ts';
import type { JsonContext } from '../../core/client/json-options.ts';
import {
  check,
  integer,
  object,
  ofType,
  type Rules,
  rule,
  withMethods,
} from '../../core/client/option-rules.ts';
import { keyForClient, type Serializer, string, type TextOrBytes, tagOf } from '../../core/client/serde.ts';
import { type Abortable, abortable, bounded, CALL_RULES } from '../../core/client/waiting.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, levelMessage } from '../../core/protocol/feature-levels.ts';
import {
  type FoundRecord,
  findLast,
  findNewest,
  type KeyLookup,
} from '../../core/protocol/keys/key-lookup.ts';
import { partitionOfKey } from '../../core/protocol/keys/murmur2.ts';
import { LOOKUP_RECORDS_MAX, LookupKeys } from '../../core/protocol/messages/lookup-keys.ts';
import type { LiveConnection } from './connection.ts';
import { haveLeft, LookupBatches, type LookupCall } from './lookup-batches.ts';
import { READ_RULES, type ReadOptions, skipUnreadable, valueDeserializerOf } from './options.ts';

/** The options of `client.get` and `client.getLast`. */
export interface LookupOptions<K = TextOrBytes, V = string> extends ReadOptions<V>, Abortable {
  /** The key serializer, which must produce the same bytes as the producer's. By default, strings are UTF-8. */
  readonly key?: Serializer<K>;
  /** The time limit, including retries, in milliseconds. Default 30,000. */
  readonly timeoutMs?: number;
}

/** The newest record of a key. It is never a tombstone. */
export interface CurrentRecord<K = TextOrBytes, V = string> extends ConsumerRecord<K, V> {
  /** The key, as it was passed to `get`. */
  readonly key: K;
  /** The deserialized value. */
  readonly value: V;
}

const TIMEOUT_MS = 30_000;

const RULES: Rules<LookupOptions> = {
  ...READ_RULES,
  key: withMethods('a serializer, such as string or json()', 'serialize'),
  ...CALL_RULES,
};
const [OPTIONS, TOPIC, COUNT] = [object(RULES), ofType('string'), integer(1, LOOKUP_RECORDS_MAX)];
const KEY = rule(
  'a string or bytes, unless the option key has a serializer',
  (key) => tagOf(key) === '[object Uint8Array]',
);

/** The settings that all keys of one request share. */
interface Query {
  readonly topic: string;
  readonly isolationLevel: number;
  readonly timeoutMs: number;
  /** Known once a node has rejected the request, as it does if one of several needed partitions is offline. */
  partitionCount?: number | undefined;
}

export class Lookups {
  readonly #connection: LiveConnection;
  readonly #batches = new LookupBatches();

  constructor(connection: LiveConnection) {
    this.#connection = connection;
  }

  async get<K, V>(
    topic: string,
    key: K,
    options: LookupOptions<K, V>,
  ): Promise<CurrentRecord<K, V> | undefined> {
    const { clock } = this.#connection.runtime;
    const [record] = await this.#call('get', topic, key, options, async (query, bytes, call) => {
      const found = await this.#batches.add(
        `${query.isolationLevel} ${query.timeoutMs} ${topic}`,
        bytes,
        call,
        () => {
          const endMs = clock.monotonicMs() + query.timeoutMs;
          return (keys, calls) =>
            this.#run(query, calls, (lookup) => findNewest(lookup, keys), endMs - clock.monotonicMs());
        },
        (key) => partitionOfKey(key, query.partitionCount || 1),
      );
      return found?.value ? [found] : [];
    });
    return record as CurrentRecord<K, V> | undefined;
  }

  async getLast<K, V>(
    topic: string,
    key: K,
    count: number,
    options: LookupOptions<K, V>,
  ): Promise<ConsumerRecord<K, V>[]> {
    checkArgument('getLast', COUNT(count, 'count'));
    return await this.#call('getLast', topic, key, options, (query, bytes, call) =>
      this.#run(query, [call], (lookup) => findLast(lookup, bytes, count)),
    );
  }

  /** Serializes the key, finds its records and deserializes them, all within the limits of `options`. */
  #call<K, V>(
    what: string,
    topic: string,
    key: K,
    options: LookupOptions<K, V>,
    find: (query: Query, key: Uint8Array, call: LookupCall) => Promise<FoundRecord[]>,
  ): Promise<ConsumerRecord<K, V>[]> {
    const query = queryOf(what, topic, options);
    const { runtime } = this.#connection;
    let call: LookupCall;
    const read = async (limit: Abortable) => {
      call = { limit };
      const serializer = keyForClient(options.key, options.value, runtime);
      const preparing = serializer?.prepare?.(topic);
      if (preparing) await abortable(preparing, limit.signal);
      const records: ConsumerRecord<K, V>[] = [];
      for (const found of await find(query, keyBytes(what, topic, key, serializer), call)) {
        const record = await recordOf(topic, key, found, options, runtime);
        if (record) records.push(record);
      }
      return records;
    };
    return bounded(this.#connection, options, read, () => this.#timedOut(query, call.cause));
  }

  #timedOut({ topic, timeoutMs }: Query, cause: Error | undefined): ClientError {
    const message = `the lookup in ${topic} took longer than ${timeoutMs} ms${cause ? `: ${cause.message}` : ` (step: ${this.#connection.step})`}`;
    return new ClientError('TIMED_OUT', message, { cause, retriable: true });
  }

  /** Runs a search, and retries its requests for the time that is left of the limit, while a call waits for it. */
  #run<T>(
    query: Query,
    calls: LookupCall[],
    find: (lookup: KeyLookup) => Promise<T>,
    leftMs = query.timeoutMs,
  ): Promise<T> {
    const { topic, isolationLevel } = query;
    const connection = this.#connection;
    if (connection.closed) throw closedError('client');
    let cause: KafkaError | undefined;
    let isOver = false;
    const lookup: KeyLookup = {
      topic,
      isolationLevel,
      send: (request) =>
        connection.call(LookupKeys, request).catch(async (error: KafkaError) => {
          // The node's metadata is current, but with `createTopicsOnUse` a metadata request creates the topic.
          if (/^UNKNOWN_TOPIC/.test(error.code))
            isOver ||= (await connection.metadata(topic)).topics[0]?.errorCode !== 0;
          if (error.code === 'INVALID_REQUEST')
            query.partitionCount ??= (await connection.metadata(topic)).topics[0]?.partitions.length;
          if (error.code !== 'UNSUPPORTED_VERSION') throw error;
          const message = `${levelMessage(FEATURE_LEVEL.keyLookups, 'lookups by key require')}: ${error.message}`;
          throw new KafkaError(error.code, message, { cause: error });
        }),
      onFailure: async (error, failures) => {
        if (isOver || !isRetriable(error)) throw error;
        cause = error as KafkaError;
        for (const call of calls) call.cause = cause;
        const { losses } = connection;
        await connection.backOff(Math.min(failures - 1, 2));
        // A node that closes the connection may have moved to another cluster, whose nodes its metadata names.
        if (cause.code === 'NETWORK_EXCEPTION') await connection.connect().catch(() => {});
        isOver ||= haveLeft(calls);
        if (isOver || cause.code === 'UNKNOWN_TOPIC_ID') throw error;
        // The home node may be cut off from the others.
        if (failures % 3 === 0 && cause.code === 'BROKER_NOT_AVAILABLE' && losses === connection.losses)
          connection.move(cause.message);
      },
    };
    // The pages of one search must come from one topic, and a planned switch changes its id.
    const search = (): Promise<T> =>
      find(lookup).catch((error) =>
        !isOver && error.code === 'UNKNOWN_TOPIC_ID' ? search() : Promise.reject(error),
      );
    return bounded(connection, { timeoutMs: Math.max(1, Math.floor(leftMs)) }, search, () => {
      isOver = true;
      return this.#timedOut(query, cause);
    });
  }
}

function checkArgument(what: string, problem: string | undefined): void {
  if (problem) throw new ClientError('INVALID_CONFIG', `${what}: ${problem}`);
}

function queryOf<K, V>(what: string, topic: string, options: LookupOptions<K, V>): Query {
  checkArgument(what, TOPIC(topic, 'topic'));
  check(what, OPTIONS, options);
  const { isolationLevel, timeoutMs = TIMEOUT_MS } = options;
  return { topic, isolationLevel: isolationLevel === 'read_uncommitted' ? 0 : 1, timeoutMs };
}

/** Returns bytes that the caller cannot change while the lookup runs. */
function keyBytes<K>(what: string, topic: string, key: K, serializer: Serializer<K> | undefined): Uint8Array {
  if (!serializer && typeof key === 'string') return string.serialize(key, topic);
  let bytes: unknown = key;
  try {
    if (serializer && key !== null && key !== undefined) bytes = serializer.serialize(key, topic);
  } catch (cause) {
    const message = `${what}: the key cannot be serialized: ${(cause as Error)?.message}`;
    throw new ClientError('SERIALIZATION_FAILED', message, { cause });
  }
  checkArgument(what, KEY(bytes, 'key'));
  return new Uint8Array(bytes as Uint8Array);
}

/** Deserializes the value. Returns undefined if `onDeserializationError` skips the record. */
async function recordOf<K, V>(
  topic: string,
  key: K,
  found: FoundRecord,
  { value: given, onDeserializationError: policy = 'throw' }: LookupOptions<K, V>,
  client: JsonContext,
): Promise<ConsumerRecord<K, V> | undefined> {
  const { partition, offset, timestamp, headers, leaderEpoch, value: bytes } = found;
  const deserializer = valueDeserializerOf(given, client);
  let retriable = false;
  try {
    const preparing = bytes && deserializer.prepareFor?.(bytes, topic, headers);
    if (preparing)
      await preparing.catch((cause) => {
        // The record may be valid if only its schema could not be loaded, so it must not be skipped.
        retriable = cause?.retriable !== false;
        throw cause;
      });
    const value = bytes && (deserializer.deserialize(bytes, topic, headers) as V);
    return { topic, partition, offset, timestamp, key, value, headers, leaderEpoch };
  } catch (cause) {
    const unreadable = { ...found, topic, nextOffset: offset + 1, part: 'value', batch: null } as const;
    const error = new DeserializationError(unreadable, cause, retriable);
    await skipUnreadable(error, retriable ? 'throw' : policy, client);
    return undefined;
  }
}
