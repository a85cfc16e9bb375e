/** Reads records from topics and writes them to topics. */

import {
  type Deserializer,
  json,
  bytes as rawBytes,
  type Serde,
  type Serializer,
  string,
} from '../../client/serde.ts';
import { ProcessingError } from '../errors.ts';
import { decodeState, encodeState } from '../state/codec.ts';
import { keyValueReader } from '../state/queries.ts';
import { utf8 } from '../topology/context.ts';
import { checkName, type Graph } from '../topology/graph.ts';
import type { Node, Port, Source } from '../topology/node.ts';
import type { GlobalTableSpec } from '../topology/types.ts';

/** A value that can serve as a key. It is converted to a string. Null and undefined mean that there is no key. */
export type Key = string | number | bigint | boolean | null | undefined;

/** How to read a topic. */
export interface SourceOptions<V> {
  /** Decodes values. The default is `json()`. */
  readonly value?: Deserializer<V>;
  /** Decodes keys that are not UTF-8 text. Such a topic is repartitioned before any stateful operator. */
  readonly key?: Deserializer<Key>;
  /** Returns the event time of a value. The default is the record's timestamp, which tombstones always use. */
  readonly timestamp?: (value: V, recordTimestamp: number) => number | Date;
}

/** How to write a topic. */
export interface SinkOptions<V> {
  /** Encodes values. The default is `json()`. Null is written as a tombstone. */
  readonly value?: Serializer<NonNullable<V>>;
  /** Encodes keys. The default is UTF-8. */
  readonly key?: Serializer<string>;
}

/** The largest time that a Date can hold. */
const TIME_MAX = 8.64e15;
const LONE_SURROGATE = /\p{Surrogate}/u;

export function keyOf(key: Key): string | null {
  if (typeof key === 'string') {
    // UTF-8 cannot represent half a character, so the key would change in the changelog.
    if (LONE_SURROGATE.test(key))
      throw new TypeError('the key contains a lone surrogate; call toWellFormed() on it');
    return key;
  }
  if (typeof key === 'number' || typeof key === 'bigint' || typeof key === 'boolean') return `${key}`;
  if (key === null || key === undefined) return null;
  throw new TypeError(
    `a key must be a string or a number, but has the type ${typeof key}; combine several fields into one string`,
  );
}

export function timeOf(time: number | Date): number {
  const ms = time instanceof Date ? time.getTime() : time;
  if (typeof ms === 'number' && ms >= 0 && ms <= TIME_MAX) return Math.floor(ms);
  throw new RangeError(
    `a time must be a Date or a number of milliseconds, not before 1970, but is ${typeof ms === 'number' ? ms : `of type ${typeof ms}`}`,
  );
}

export function sourceOf<V>(topic: string, options: SourceOptions<V>): Source {
  const { key: keys = string, value: values = json<V>(), timestamp: extract } = options;
  return {
    topic: checkName('a topic name', topic),
    extractsTime: extract !== undefined,
    prepare({ key, value, headers }) {
      const forKey = key && keys.prepareFor?.(key, topic, headers);
      const forValue = value && values.prepareFor?.(value, topic, headers);
      return forKey || forValue ? Promise.all([forKey, forValue]) : undefined;
    },
    decode(record) {
      const key = record.key && keyOf(keys.deserialize(record.key, topic, record.headers));
      const value = record.value && (values.deserialize(record.value, topic, record.headers) ?? null);
      const time = extract && value !== null ? extract(value, record.timestamp) : record.timestamp;
      return { key, value, timestamp: timeOf(time) };
    },
  };
}

export function sinkNode(input: Port, topic: string, options: SinkOptions<unknown>, internal = false): Node {
  const { key: keys = string, value: values = json() } = options;
  checkName('a topic name', topic);
  // The schema ID of the input would make consumers decode the newly encoded bytes with the wrong schema.
  const stillApplies = ({ key }: { key: string }) =>
    key !== '__key_schema_id' && (key !== '__value_schema_id' || (values as object) === rawBytes);
  return {
    label: internal ? 'repartition' : 'to',
    inputs: [input],
    sink: { topic, internal, prepare: () => Promise.all([keys.prepare?.(topic), values.prepare?.(topic)]) },
    operator: (context) => [
      (key, value, timestamp) => {
        const keyBytes = key === null ? null : keys.serialize(key, topic);
        const valueBytes = value === null || value === undefined ? null : values.serialize(value, topic);
        let { headers } = context;
        if (!internal && headers.length > 0) headers = headers.filter(stillApplies);
        if (keyBytes && keys.headersFor) headers = keys.headersFor(topic, headers);
        if (valueBytes && values.headersFor) headers = values.headersFor(topic, headers);
        try {
          context.host.send(topic, keyBytes, valueBytes, timestamp, headers);
        } catch (error) {
          context.abort(error);
        }
      },
    ],
  };
}

const exact: Serde<unknown> = {
  serialize: (value) => utf8(encodeState(value)),
  deserialize: (bytes, topic) => decodeState(string.deserialize(bytes, topic)),
};

/** Sends records through an internal topic, so that all records of a key reach the same task. */
export function repartition(graph: Graph, input: Port, name: string, partitions?: number): Port {
  const internal = graph.repartitionTopic(name, partitions);
  graph.add(sinkNode(input, internal.name, { value: exact }, true));
  const source = { ...sourceOf(internal.name, { value: exact }), internal };
  return graph.add({ label: 'source', inputs: [], source, operator: (_, emit) => [emit] });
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
        key = decoded.key;
        text = decoded.value === null ? undefined : encodeState([decoded.timestamp, decoded.value]);
      } catch (error) {
        throw new ProcessingError('DESERIALIZATION_FAILED', record, error);
      }
      if (key !== null) backend.put(key, text);
    },
  };
}
