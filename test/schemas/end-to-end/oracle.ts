/** Compares the report of the application with the records that it was meant to send. */

import { expect } from 'vitest';
import { partitionOfKey } from '../../../src/core/protocol/keys/murmur2.ts';
import { SchemaRegistry } from '../../../src/schemas/serdes/index.ts';
import type { Content, Outcome, Position, Reading, Report, TopicReport } from './application.ts';
import type { Schema } from './formats/format.ts';
import { converted, fullName, type RecordValue, type Version } from './model.ts';
import { FORMATS, ID, type Intended, KEY_SCHEMA, PARTITIONS, type Scenario } from './scenario.ts';

/** The acknowledged records of a topic, by their position. */
type Log = Map<string, Intended>;

const at = ({ partition, offset }: Position) => `${partition}@${offset}`;
const errorOf = (result: Outcome | Reading) => ('error' in result ? result.error : undefined);

/** The message repeats the error, because the assertion would truncate it. */
function expectSuccess(result: Outcome | Reading, where: string): void {
  expect(errorOf(result), `${where} failed with ${errorOf(result)}`).toBeUndefined();
}

export class Oracle {
  readonly #scenario: Scenario;
  readonly #registry: SchemaRegistry;
  readonly #ids = new Map<string, number>();

  constructor(scenario: Scenario) {
    this.#scenario = scenario;
    this.#registry = new SchemaRegistry({ url: scenario.plan.registry });
  }

  async check({ source, target, strangers }: Report): Promise<void> {
    const { plan, intended } = this.#scenario;
    const twice = intended.map((records) => [...records, ...records]);
    const { log, read } = await this.#checkTopic('sent', plan.source, twice, source);
    await this.#checkTopic('forwarded', plan.target, read, target);
    for (const [index, readings] of strangers.entries()) this.#checkStranger(index, log, readings);
  }

  /** Returns the log, and the records that the consumer of each version has read. */
  async #checkTopic(step: string, topic: string, intended: readonly Intended[][], report: TopicReport) {
    const log = acknowledged(step, intended, report.sent);
    for (const [record, reading] of paired(`${step} bytes`, log, report.stored))
      await this.#checkStored(`${step} bytes`, topic, record, reading as Position & Content);
    const read = ([0, 1] as const).map((reader) => {
      const where = `${step} record, read with schema ${reader}`;
      return paired(where, log, report.read[reader] ?? []).flatMap(
        ([record, reading]) => this.#checkRead(where, record, reader, reading) ?? [],
      );
    });
    return { log, read };
  }

  async #checkStored(step: string, topic: string, record: Intended, stored: Position & Content) {
    const { format, schemas, plan } = this.#scenario;
    const { key, value, version } = record;
    const where = `${step} of schema ${version} at ${at(stored)}`;
    const schema = schemas[version];
    const suffix = schema.layout === 'several' && format.hasSubjectPerType ? fullName(value.type) : 'value';
    await this.#checkBytes(`${where}: value`, `${topic}-${suffix}`, schema, value, stored.value);
    if (key && 'fields' in key)
      await this.#checkBytes(`${where}: key`, `${topic}-key`, KEY_SCHEMA, key, stored.key);
    else expect(stored.key, `${where}: key`).toStrictEqual(key);
    expect(stored.headers, `${where}: headers`).toStrictEqual(record.headers);

    const byValue = plan.hasPartitioner ? (value.fields.get(ID) as number) % PARTITIONS : undefined;
    const byKey = key ? partitionOfKey(stored.key as Uint8Array, PARTITIONS) : undefined;
    const partition = record.partition ?? byValue ?? byKey;
    if (partition !== undefined) expect(stored.partition, `${where}: partition`).toBe(partition);
  }

  async #checkBytes(where: string, subject: string, schema: Schema, value: RecordValue, stored: unknown) {
    const { format } = this.#scenario;
    const bytes = Buffer.from(stored as Uint8Array);
    const name = `${subject} ${schema.version}`;
    const id =
      this.#ids.get(name) ?? (await this.#registry.idOf(subject, format.registered(schema, value.type)));
    this.#ids.set(name, id);
    expect([bytes[0], bytes.readInt32BE(1)], `${where}: schema id`).toStrictEqual([0, id]);
    format.expectEncoded(schema, value, bytes.subarray(5), where);
  }

  /** Returns the record as the consumer has it, or undefined if the consumer has rightly rejected it. */
  #checkRead(step: string, record: Intended, reader: Version, reading: Reading): Intended | undefined {
    const { format, schemas } = this.#scenario;
    const { key, version } = record;
    const { type } = record.value;
    const where = `${step}, of schema ${version} at ${at(reading)}`;
    const value = (version === reader ? record.value : converted(type, record.value, reader, format.rules)) as
      | RecordValue
      | undefined;
    if (value === undefined) {
      expect(reading, `${where}: a number does not fit`).toHaveProperty('error');
      return undefined;
    }
    if ('error' in reading && version > reader && format.mayRejectSuccessor?.(type)) return undefined;
    expectSuccess(reading, where);
    const content = reading as Content;
    format.expectDecoded(schemas[reader], value, content.value, `${where}: value`);
    expect(content.name, `${where}: record name`).toBe(fullName(type));
    if (key && 'fields' in key) format.expectDecoded(KEY_SCHEMA, key, content.key, `${where}: key`);
    else expect(content.key, `${where}: key`).toStrictEqual(key);
    expect(content.headers, `${where}: headers`).toStrictEqual(record.headers);
    return { ...record, version: reader, value, partition: undefined };
  }

  /** A stranger has another format, or only the successor of the first event type. */
  #checkStranger(index: number, log: Log, readings: readonly Reading[]): void {
    const { format, schemas, plan } = this.#scenario;
    const ownFormat = FORMATS[plan.strangers[index]?.format ?? 'avro'];
    const [ownType] = schemas[1].events.branches;
    const where = `record of another ${ownFormat === format ? 'type' : 'format'}`;
    for (const [record, reading] of paired(where, log, readings)) {
      const { type } = record.value;
      if (ownFormat === format && type === ownType) {
        this.#checkRead('record of the own type', record, 1, reading);
        continue;
      }
      const names = ownFormat === format ? [type.name, ownType?.name ?? ''] : [format.title, ownFormat.title];
      for (const name of names) expect(errorOf(reading) ?? 'no error', where).toMatch(name);
    }
  }
}

/** Checks that exactly the ambiguous records were rejected, and that each partition has the others in order. */
function acknowledged(step: string, intended: readonly Intended[][], sent: TopicReport['sent']): Log {
  const outcomes = sent.flat();
  const log: Log = new Map();
  const ends = new Array<number>(PARTITIONS).fill(0);
  expect(outcomes.length, `${step} records`).toBe(intended.flat().length);
  for (const [index, record] of intended.flat().entries()) {
    const outcome = outcomes[index] as Outcome;
    const where = `${step} record ${index}`;
    if (record.isAmbiguous) {
      expect(errorOf(outcome) ?? 'no error', `${where} is ambiguous`).toMatch(/^SERIALIZATION_FAILED/);
      continue;
    }
    expectSuccess(outcome, where);
    const position = outcome as Position;
    expect(position.offset, `${where}: offset`).toBe(ends[position.partition]);
    ends[position.partition] = position.offset + 1;
    log.set(at(position), record);
  }
  return log;
}

/** Checks that each record was read once, and pairs it with its reading. */
function paired(where: string, log: Log, readings: readonly Reading[]): [Intended, Reading][] {
  expect(readings.map(at).sort(), `${where}: positions`).toStrictEqual([...log.keys()].sort());
  return readings.map((reading) => [log.get(at(reading)) as Intended, reading]);
}
