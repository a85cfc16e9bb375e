/** Turns a case into the plan for the application, and into the records that it is meant to send. */

import type { Content, Plan, SerdePlan } from './application.ts';
import { type Case, type Message, SAMPLES } from './cases.ts';
import { avro } from './formats/avro.ts';
import type { Format, Schema } from './formats/format.ts';
import { jsonSchema } from './formats/json-schema.ts';
import { protobuf } from './formats/protobuf.ts';
import {
  constantField,
  eventsOf,
  type RecordType,
  type RecordValue,
  sampleOf,
  type Version,
} from './model.ts';
import type { Template } from './objects.ts';

export const FORMATS: Readonly<Record<Case['format'], Format>> = { avro, protobuf, jsonSchema };
export const PARTITIONS = 2;

/** A record as it was at the call of `send`. */
export interface Intended {
  readonly version: Version;
  readonly key: RecordValue | Uint8Array | null;
  readonly value: RecordValue;
  readonly headers: Content['headers'];
  /** The partition that the record specifies. */
  readonly partition: number | undefined;
  readonly isAmbiguous: boolean;
}

export interface Scenario {
  readonly format: Format;
  readonly schemas: readonly [Schema, Schema];
  readonly plan: Plan;
  /** For each version, the records that it sends cold and again warm. */
  readonly intended: readonly (readonly Intended[])[];
}

const IDS = Array.from({ length: SAMPLES }, (_, id) => id);
export const ID = constantField('id', 'int', IDS);

const KEY: RecordType = {
  kind: 'record',
  name: 'Key',
  fields: [constantField('user', 'int', IDS), constantField('since', 'timestamp', [new Date(86_400_001)])],
};

const single = (type: RecordType, version: Version): Schema => ({
  events: { kind: 'union', name: type.name, branches: [type], isAmbiguous: false, picks: [0] },
  layout: 'single',
  version,
});

export const KEY_SCHEMA = single(KEY, 0);

const serdeOf = (format: Case['format'], schema: Schema): SerdePlan => ({
  format,
  options: FORMATS[format].options(schema),
});

const OTHER_FORMAT = { avro: 'protobuf', protobuf: 'jsonSchema', jsonSchema: 'avro' } as const;

function headersOf({ headers, sample }: Message): { given: unknown; stored: Content['headers'] } {
  if (headers === 'none') return { given: undefined, stored: [] };
  const trace = { key: 'trace', value: Uint8Array.of(sample, 255) };
  const stored = [trace, { key: 'by', value: new TextEncoder().encode('Zoë') }];
  const map: Template = { $map: { trace: trace.value, by: 'Zoë' } };
  return { given: headers === 'map' ? map : [{ $record: trace }, ['by', 'Zoë']], stored };
}

export function scenarioOf(
  given: Case,
  place: Pick<Plan, 'bootstrap' | 'registry' | 'source' | 'target'>,
): Scenario {
  const format = FORMATS[given.format];
  const layout = given.layout === 'union' && given.format !== 'avro' ? 'several' : given.layout;
  const count = layout === 'single' ? 1 : given.events.count;
  const events = eventsOf({ ...given.events, count }, ID, format.rules);
  const schemas = [
    { events, layout, version: 0 },
    { events, layout, version: 1 },
  ] as const;

  const recordOf = (schema: Schema, message: Message) => {
    const { version } = schema;
    const { sample, style } = message;
    const value = sampleOf(events, version, sample) as RecordValue;
    const { template, isAmbiguous } = format.given(schema, value, message);
    const keyRecord = sampleOf(KEY, 0, sample) as RecordValue;
    const key = { none: null, bytes: Uint8Array.of(sample, 0), record: keyRecord }[given.key];
    const headers = headersOf(message);
    const partition = given.routing === 'explicit' ? sample % PARTITIONS : undefined;
    const $record = {
      topic: place.source,
      key: key === keyRecord ? format.given(KEY_SCHEMA, keyRecord, message).template : key,
      value: template,
      ...(headers.given !== undefined && { headers: headers.given }),
      ...(partition !== undefined && { partition }),
    };
    const intended: Intended = { version, key, value, headers: headers.stored, partition, isAmbiguous };
    return { planned: { template: { $record }, style }, intended };
  };
  const records = schemas.map((schema) => given.messages.map((message) => recordOf(schema, message)));

  const strangers = [serdeOf(OTHER_FORMAT[given.format], KEY_SCHEMA)];
  if (layout !== 'single') strangers.push(serdeOf(given.format, single(events.branches[0] as RecordType, 1)));
  const plan: Plan = {
    ...place,
    versions: schemas.map((schema) => ({
      serde: serdeOf(given.format, schema),
      records: (records[schema.version] ?? []).map(({ planned }) => planned),
    })),
    key: given.key === 'record' ? serdeOf(given.format, KEY_SCHEMA) : undefined,
    strangers,
    hasPartitioner: given.routing === 'partitioner',
    preloaded: given.preloaded,
  };
  return { format, schemas, plan, intended: records.map((each) => each.map(({ intended }) => intended)) };
}
