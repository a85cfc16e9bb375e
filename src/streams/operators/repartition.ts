/** Sends records through an internal topic, so that all records of a key reach the same task. */

import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import { originOf, type Repartitioned } from '../errors.ts';
import { decodeState, encodeState } from '../state/codec.ts';
import { idOfToken } from '../state/keys.ts';
import { packState, textOf, unpackState } from '../state/packing.ts';
import { NO_HEADERS, utf8 } from '../topology/context.ts';
import type { Graph } from '../topology/graph.ts';
import type { Operator, Port, Source } from '../topology/node.ts';
import type { RawRecord } from '../topology/types.ts';
import { inheritedHeaders } from './key-headers.ts';
import { wasRounded } from './rounded-keys.ts';

/** Names the input record, for errors. Nearly every record has it, so the name is short. */
const ORIGIN_HEADER = '__in';
/** Holds the token of a key if it differs from the ID, which is the key of the record. */
const KEY_HEADER = '__streams.key';
/** Holds the microseconds of a commit time, which the timestamp of a record lacks. */
const MICROS_HEADER = '__us';

interface RepartitionOptions {
  readonly partitions?: number | undefined;
  /** See `Source.onlyDelays`. */
  readonly onlyDelays?: boolean;
  /** Returns the partition of a value, or undefined for that of its key. */
  readonly partitionOf?: (value: unknown) => number | undefined;
}

type Received = RawRecord & Repartitioned & { token?: string; micros?: number };

export function repartition(graph: Graph, input: Port, name: string, options: RepartitionOptions = {}): Port {
  const internal = graph.repartitionTopic(name, options.partitions);
  const topic = internal.name;
  graph.add({
    label: 'repartition',
    inputs: [input],
    sink: { topic, internal: true },
    operator: writer(topic, options),
  });
  const source: Source = {
    topic,
    internal,
    onlyDelays: options.onlyDelays ?? false,
    prepare: () => undefined,
    decode,
  };
  return graph.add({ label: 'source', inputs: [], source, operator: (_, emit) => [emit] });
}

const plus = (headers: readonly RecordHeader[], header: RecordHeader): RecordHeader[] =>
  headers.length === 0 ? [header] : [...headers, header];

function writer(topic: string, { partitionOf }: RepartitionOptions): Operator {
  return (context) => [
    (token, value, timestamp) => {
      const id = token === null ? null : idOfToken(token);
      if (context.host.isMigrated && id !== null && !context.detached && wasRounded(id, context.record))
        context.host.dropped('rounded-key', topic);
      const bytes = value === null ? null : packState(encodeState(value));
      const origin = context.detached ? null : originOf(context.record);
      let headers = inheritedHeaders(context, token, value !== null);
      const wholeMs = Math.floor(timestamp);
      if (wholeMs !== timestamp)
        headers = plus(headers, {
          key: MICROS_HEADER,
          value: utf8(`${Math.round((timestamp - wholeMs) * 1000)}`),
        });
      if (origin) headers = plus(headers, { key: ORIGIN_HEADER, value: origin });
      if (id !== token) headers = plus(headers, { key: KEY_HEADER, value: utf8(token as string) });
      try {
        context.host.send(
          topic,
          id === null ? null : utf8(id),
          bytes,
          wholeMs,
          headers,
          partitionOf?.(value),
        );
      } catch (error) {
        context.abort(error);
      }
    },
  ];
}

/** Moves the internal headers into fields, so that neither application code nor an output topic sees them. */
function unwrap(record: Received): void {
  const { headers } = record;
  let own = headers.length;
  if (own > 0 && headers[own - 1].key === KEY_HEADER)
    record.token = textOf(headers[--own].value as Uint8Array);
  record.origin = own > 0 && headers[own - 1].key === ORIGIN_HEADER ? headers[--own].value : null;
  if (own > 0 && headers[own - 1].key === MICROS_HEADER)
    record.micros = Number(textOf(headers[--own].value as Uint8Array));
  (record as { headers: unknown }).headers = own === 0 ? NO_HEADERS : headers.slice(0, own);
}

function decode(record: Received): ReturnType<Source['decode']> {
  if (record.origin === undefined) unwrap(record);
  return {
    key: record.token ?? (record.key && textOf(record.key)),
    value: record.value && decodeState(unpackState(record.value)),
    timestamp: record.micros ? (record.timestamp * 1000 + record.micros) / 1000 : record.timestamp,
  };
}
