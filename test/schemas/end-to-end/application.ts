/**
 * The application under test. It sends to a source topic, reads it, forwards what it has read to a target topic, and
 * reads that. It uses only the public API, and takes and returns plain data, so that it also runs in a page.
 */

import type * as Client from '../../../src/client/browser.ts';
import type * as Schemas from '../../../src/schemas/serdes/index.ts';
import { build, change, type Style } from './objects.ts';

export interface Api {
  readonly odradek: Pick<typeof Client, 'bytes'> & {
    readonly Odradek: new (options: { edition: 2027; bootstrap: string }) => Client.OdradekClient;
  };
  readonly schemas: typeof Schemas;
}

export interface SerdePlan {
  readonly format: 'avro' | 'protobuf' | 'jsonSchema';
  readonly options: object;
}

export interface Plan {
  readonly bootstrap: string;
  readonly registry: string;
  readonly source: string;
  readonly target: string;
  /** The first schema and its successor, each with templates of the records that it sends. */
  readonly versions: readonly {
    readonly serde: SerdePlan;
    readonly records: readonly { readonly template: unknown; readonly style: Style }[];
  }[];
  /** Without it, keys are bytes. */
  readonly key: SerdePlan | undefined;
  /** Further consumers of the source topic, whose schemas are of another type or format. */
  readonly strangers: readonly SerdePlan[];
  /** Set to choose the partition by the `id` of the value. */
  readonly hasPartitioner: boolean;
  /** What a new producer has before its first record. */
  readonly preloaded: 'nothing' | 'schema' | 'metadata';
}

export interface Position {
  readonly partition: number;
  readonly offset: number;
}

export type Outcome = Position | { readonly error: string };

export interface Content {
  readonly key: unknown;
  readonly value: unknown;
  readonly headers: readonly { readonly key: string; readonly value: Uint8Array | null }[];
  /** The result of `recordName`. */
  readonly name: string | undefined;
}

export type Reading = Position & (Content | { readonly error: string });

export interface TopicReport {
  /** For each version, the outcomes of its sends in order. */
  readonly sent: readonly (readonly Outcome[])[];
  /** The bytes in the topic. */
  readonly stored: readonly Reading[];
  /** For each version, what its consumer got. */
  readonly read: readonly (readonly Reading[])[];
}

export interface Report {
  readonly source: TopicReport;
  readonly target: TopicReport;
  readonly strangers: readonly (readonly Reading[])[];
}

type AnyRecord = Client.ProducerRecord<unknown, unknown>;

/** Finds the `id` of an event, which may be wrapped in the name of its type. */
function idOf(event: unknown): number {
  return (event as { id?: number }).id ?? idOf(Object.values(event as object)[0]);
}

export async function runApplication({ odradek, schemas }: Api, plan: Plan): Promise<Report> {
  const { bootstrap, registry, source, target, versions } = plan;
  const connect = () => new odradek.Odradek({ edition: 2027, bootstrap });
  const serdeOf = (serde: SerdePlan | undefined): Client.Serde<unknown> => {
    if (!serde) return odradek.bytes as Client.Serde<unknown>;
    const create = schemas[serde.format] as (options: Schemas.SchemaOptions) => Client.Serde<unknown>;
    return create({ edition: 2027, registry, ...serde.options });
  };

  /** Sends `cold` with a new client and new serdes, and `warm` once those are acknowledged. */
  async function send(topic: string, serde: SerdePlan, cold: AnyRecord[], warm: AnyRecord[]) {
    const client = connect();
    try {
      const value = serdeOf(serde);
      if (plan.preloaded === 'schema') await value.prepare?.(topic);
      if (plan.preloaded === 'metadata') await client.consumer().assign(topic);
      const partitioner: Client.Partitioner<unknown, unknown> = ({ record, partitionCount }) =>
        idOf(record.value) % partitionCount;
      const key = serdeOf(plan.key);
      const producer = client.producer({ key, value, ...(plan.hasPartitioner && { partitioner }) });
      const sendAndChange = (record: AnyRecord): Promise<Outcome> => {
        const sending = producer.send(record);
        change(record);
        return sending.then(
          ({ partition, offset }) => ({ partition, offset }),
          ({ code, message }) => ({ error: `${code}: ${message}` }),
        );
      };
      return [
        ...(await Promise.all(cold.map(sendAndChange))),
        ...(await Promise.all(warm.map(sendAndChange))),
      ];
    } finally {
      await client.close();
    }
  }

  const readingClient = connect();

  /** Returns the decoded records, and a report of them that later changes do not affect. */
  async function read(topic: string, key?: SerdePlan, value?: SerdePlan) {
    const records: Client.ConsumerRecord<unknown, unknown>[] = [];
    const readings: Reading[] = [];
    const consumer = readingClient.consumer({
      key: serdeOf(key),
      value: serdeOf(value),
      from: 'earliest',
      fetchWaitMs: 10,
      onDeserializationError: ({ partition, offset, message }) =>
        void readings.push({ partition, offset, error: message }),
    });
    await consumer.assign(topic);
    for await (const record of consumer.untilEnd()) {
      const { partition, offset, key, headers } = record;
      const name = value && schemas.recordName(record.value as object);
      records.push(record);
      readings.push(structuredClone({ partition, offset, key, value: record.value, headers, name }));
    }
    await consumer.close();
    return { records, readings };
  }

  async function readAll(topic: string, sent: Outcome[][]) {
    const [stored, decoded] = await Promise.all([
      read(topic),
      Promise.all(versions.map(({ serde }) => read(topic, plan.key, serde))),
    ]);
    const report = { sent, stored: stored.readings, read: decoded.map(({ readings }) => readings) };
    return { report, decoded: decoded.map(({ records }) => records) };
  }

  try {
    const sent: Outcome[][] = [];
    for (const { serde, records } of versions) {
      const built = () =>
        records.map(({ template, style }) => build(template, style, schemas.withRecordName) as AnyRecord);
      sent.push(await send(source, serde, built(), built()));
    }
    const { report, decoded } = await readAll(source, sent);
    const strangers = await Promise.all(plan.strangers.map((serde) => read(source, plan.key, serde)));

    const forwarded: Outcome[][] = [];
    for (const [version, { serde }] of versions.entries()) {
      const records = (decoded[version] ?? []).map(({ key, value, headers }) => ({
        topic: target,
        key,
        value,
        headers,
      }));
      const half = Math.ceil(records.length / 2);
      forwarded.push(await send(target, serde, records.slice(0, half), records.slice(half)));
    }
    return {
      source: report,
      target: (await readAll(target, forwarded)).report,
      strangers: strangers.map(({ readings }) => readings),
    };
  } finally {
    await readingClient.close();
  }
}
