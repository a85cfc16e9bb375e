/** Reads records from topics and writes them to topics. */

import type { JsonContext } from '../../core/client/json-options.ts';
import {
  type Deserializer,
  forClient,
  json,
  keyForClient,
  bytes as rawBytes,
  type Serializer,
  string,
} from '../../core/client/serde.ts';
import { partitionOfKey } from '../../core/protocol/keys/murmur2.ts';
import { ProcessingError } from '../errors.ts';
import { encodeState } from '../state/codec.ts';
import {
  idOfToken,
  isEncoded,
  type Key,
  keyFrom,
  NULL_TEXT,
  tokenOf,
  tokenOfWellFormed,
  wellFormed,
} from '../state/keys.ts';
import { textOf } from '../state/packing.ts';
import { keyValueReader } from '../state/queries.ts';
import { type Emit, type TaskContext, utf8 } from '../topology/context.ts';
import { checkName } from '../topology/graph.ts';
import type { Node, Port, Source } from '../topology/node.ts';
import type { GlobalTableSpec, TaskHost } from '../topology/types.ts';
import { inheritedHeaders, keyFieldsHeader, nullHeader, WINDOW_BOUNDS, windowHeader } from './key-headers.ts';

/** How to read a topic. */
export interface SourceOptions<V, K = Key> {
  /** Decodes values. The default is `json()`. */
  readonly value?: Deserializer<V>;
  /** Decodes keys that are not UTF-8 text. Such a topic is repartitioned before any stateful operator. */
  readonly key?: Deserializer<K>;
  /** Returns the event time of a value. The default is the record's timestamp, which tombstones always use. */
  readonly timestamp?: (value: V, recordTimestamp: number) => number | Date;
}

/** How to write a topic. */
export interface SinkOptions<V, K = string> {
  /** Encodes values. The default is `json()`. Null is written as a tombstone. */
  readonly value?: Serializer<NonNullable<V>>;
  /** Encodes keys. By default, scalars are written as UTF-8 text, bytes as they are, and objects as JSON. */
  readonly key?: Serializer<NonNullable<K>>;
}

/** The largest time that a Date can hold. */
const TIME_MAX = 8.64e15;

export function timeOf(time: number | Date): number {
  const ms = time instanceof Date ? time.getTime() : time;
  if (typeof ms === 'number' && ms >= 0 && ms <= TIME_MAX) return Math.floor(ms);
  throw new RangeError(
    `a time must be a Date or a number of milliseconds, not before 1970, but is ${typeof ms === 'number' ? ms : `of type ${typeof ms}`}`,
  );
}

const textKeys: Deserializer<string> = {
  deserialize(bytes) {
    try {
      return textOf(bytes);
    } catch (cause) {
      throw new TypeError('the key is not UTF-8 text; set the option key to its serde, or to bytes', {
        cause,
      });
    }
  },
};

export function sourceOf<V>(topic: string, options: SourceOptions<V, unknown>, client: JsonContext): Source {
  const keys = keyForClient(options.key ?? textKeys, options.value, client);
  const values = forClient(options.value ?? json<V>(), client);
  const extract = options.timestamp;
  const loadsSchemas = Boolean(keys.prepareFor ?? values.prepareFor);
  const toToken = options.key ? tokenOf : (key: unknown) => tokenOfWellFormed(key as string);
  return {
    topic: checkName('a topic name', topic),
    extractsTime: extract !== undefined,
    prepare(record) {
      if (!loadsSchemas) return undefined;
      const { key, value, headers } = record;
      const forKey = key && keys.prepareFor?.(key, topic, headers);
      const forValue = value && values.prepareFor?.(value, topic, headers);
      return forKey || forValue ? Promise.all([forKey, forValue]) : undefined;
    },
    decode(record) {
      const key = record.key && toToken(keys.deserialize(record.key, topic, record.headers));
      const value = record.value && (values.deserialize(record.value, topic, record.headers) ?? null);
      const time = extract && value !== null ? extract(value, record.timestamp) : record.timestamp;
      return { key, value, timestamp: timeOf(time) };
    },
  };
}

/** Reports each record that the default partitioner would have written to another partition. */
export function checkingPartitions(context: TaskContext, { topic, isTable }: Source, emit: Emit): Emit {
  const anomaly = isTable ? 'misplaced-row' : 'misplaced-key';
  return onMisplaced(context, topic, emit, () => context.host.dropped(anomaly, topic));
}

/**
 * Reports the first misplaced row of a table that is repartitioned. Joins find such a row, but the repartition merges
 * the two partitions of a moved key in any order.
 */
export function checkingMoves(context: TaskContext, { topic }: Source, emit: Emit): Emit {
  let hasWarned = false;
  return onMisplaced(context, topic, emit, () => {
    if (!hasWarned) context.host.dropped('moved-row', topic);
    hasWarned = true;
  });
}

function onMisplaced(context: TaskContext, topic: string, emit: Emit, report: () => void): Emit {
  const { host } = context;
  // Metadata changes only between two turns.
  let count: number | undefined;
  context.on({
    resume() {
      count = undefined;
    },
  });
  return (key, value, timestamp) => {
    const bytes = context.record.key;
    count ??= host.partitionCount(topic);
    if (bytes && partitionOfKey(bytes, count) !== host.partition) report();
    emit(key, value, timestamp);
  };
}

/** Writes a key without a serializer. */
export function keyBytesOf(token: string, topic: string, objects: Serializer<unknown>): Uint8Array {
  if (!isEncoded(token)) return utf8(token);
  const key = keyFrom(token);
  if (key instanceof Uint8Array) return key;
  if (key === null) return utf8(NULL_TEXT);
  return typeof key === 'object' ? objects.serialize(key, topic) : utf8(`${key}`);
}

/** Checks what the producer checks for its own records, because a task writes past it. */
function serialized(
  what: string,
  serializer: Serializer<unknown>,
  given: unknown,
  topic: string,
  replacesSurrogates = false,
): Uint8Array {
  if (serializer === string) {
    if (typeof given === 'string') return utf8(replacesSurrogates ? given : wellFormed(what, given));
    throw new TypeError(
      `the serde string cannot write a ${what} of type ${typeof given}; convert it, or use json()`,
    );
  }
  const bytes = serializer.serialize(given, topic);
  if (ArrayBuffer.isView(bytes) || bytes === null) return bytes;
  throw new TypeError(
    `the serializer of the ${what} must return a Uint8Array, but returned a ${typeof bytes}`,
  );
}

/** Returns the key of a window's group. A merged stream may also have keys that are not those of windows. */
function groupOf(key: string): Uint8Array | undefined {
  const end = key.search(WINDOW_BOUNDS);
  return end < 0 ? undefined : utf8(key.slice(0, end));
}

/**
 * @param hasWindows True if keys may be those of windows, which semantics 2 partitions by the key of their group
 * @param target Receives the encoded records instead of the host
 */
export function sinkNode(
  input: Port,
  topic: string,
  options: SinkOptions<unknown, unknown>,
  hasWindows: boolean,
  client: JsonContext,
  target?: Pick<TaskHost, 'send'>,
): Node {
  const defaults = forClient(json(), client);
  const values = forClient(options.value, client) ?? defaults;
  const keys = options.key === string ? undefined : keyForClient(options.key, options.value, client);
  checkName('a topic name', topic);
  // The schema ID of the input would make consumers decode the newly encoded bytes with the wrong schema.
  const stillApplies = ({ key }: { key: string }) =>
    (key !== '__key_schema_id' || (keys as object) === rawBytes) &&
    (key !== '__value_schema_id' || (values as object) === rawBytes);
  const keyBytesFrom = (token: string) =>
    keys ? serialized('key', keys, keyFrom(token), topic) : keyBytesOf(token, topic, defaults);
  return {
    label: 'to',
    inputs: [input],
    sink: {
      topic,
      internal: false,
      hasWindows,
      prepare: () => Promise.all([keys?.prepare?.(topic), values.prepare?.(topic)]),
    },
    operator: (context) => [
      (key, value, timestamp, old) => {
        const { semantics } = context.host;
        const keyBytes = key === null ? null : keyBytesFrom(key);
        const valueBytes =
          value === null || value === undefined
            ? null
            : serialized('value', values, value, topic, semantics === 1);
        let headers = inheritedHeaders(context, key, valueBytes !== null, keyBytes);
        if (headers.length > 0) headers = headers.filter(stillApplies);
        if (keyBytes && keys?.headersFor) headers = keys.headersFor(topic, headers);
        if (valueBytes && values.headersFor) headers = values.headersFor(topic, headers);
        const group = hasWindows && key !== null && semantics === 2 ? groupOf(key) : undefined;
        const ofNull = key !== null && context.host.views.isOn ? nullHeader(key) : undefined;
        if (ofNull) headers = [...headers.filter((header) => header.key !== ofNull.key), ofNull];
        // The rows of a view have the header too, because a later version may have to delete them from the topic alone.
        if (key !== null && (valueBytes === null || target)) {
          const hasNull = ofNull !== undefined;
          const own = group
            ? windowHeader(key, hasNull)
            : keyFieldsHeader(key, valueBytes ? value : old, hasNull);
          if (own) headers = [...headers.filter((header) => header.key !== own.key), own];
        }
        try {
          const partition = group && partitionOfKey(group, context.host.partitionCount(topic));
          (target ?? context.host).send(topic, keyBytes, valueBytes, timestamp, headers, partition);
        } catch (error) {
          context.abort(error);
        }
      },
    ],
  };
}

export function globalTableOf(name: string, source: Source): GlobalTableSpec {
  return {
    name,
    topic: source.topic,
    prepare: source.prepare,
    query: keyValueReader(),
    apply(backend, record) {
      let key: string | null;
      let text: string | undefined;
      try {
        const decoded = source.decode(record);
        key = decoded.key && idOfToken(decoded.key);
        text = decoded.value === null ? undefined : encodeState([decoded.timestamp, decoded.value]);
      } catch (error) {
        throw new ProcessingError('DESERIALIZATION_FAILED', record, error);
      }
      if (key !== null) backend.put(key, text);
    },
  };
}
