/**
 * Checks the schema ids of a batch's records. In Confluent's wire format, a key or value starts with the byte
 * 0 and a 4-byte id. Alternatively, the header `__key_schema_id` or `__value_schema_id` holds that prefix, or
 * the byte 1 and a 16-byte GUID. The check does no I/O, and allocates per distinct schema, not per record.
 */

import type { SchemaValidation, SubjectStrategy } from '../../core/cluster/metadata/topic-config.ts';
import { readInt32 } from '../../core/protocol/bytes/bytes.ts';
import { guidFromBytes } from '../../core/protocol/bytes/uuid.ts';
import { InvalidRecords } from '../../core/protocol/errors/invalid-records.ts';
import type { RecordCursor } from '../../core/protocol/records/record-cursor.ts';

/** The subject that the schemas of a topic's keys or values must be registered under. */
interface SubjectRule {
  readonly topic: string;
  readonly part: 'key' | 'value';
  readonly strategy: SubjectStrategy;
}

/** True if the schema with this id or guid is registered under the subject of the rule. */
export type IsRegistered = (rule: SubjectRule, id: number | string) => boolean;

export interface SchemaIdFault {
  readonly reason: 'missing_id' | 'unknown_id';
  readonly error: InvalidRecords;
}

const [ID_MAGIC, ID_BYTES] = [0, 5];
const [GUID_MAGIC, GUID_BYTES] = [1, 17];
/**
 * Schema validation stops after this many invalid records, which bounds the response size and the number of
 * failed lookups.
 */
const INVALID_RECORDS_MAX = 100;

/**
 * Checks the schema id of each record in a batch. Returns the failure, or undefined if every record passes.
 * @throws RecordBatchError
 */
export function findSchemaIdFault(
  cursor: RecordCursor,
  topic: string,
  validation: SchemaValidation,
  isRegistered: IsRegistered,
): SchemaIdFault | undefined {
  const checks = (['key', 'value'] as const).flatMap((part) => {
    const strategy = validation[part];
    return strategy ? [new PartCheck(cursor, { topic, part, strategy }, isRegistered)] : [];
  });
  const visit = (keyStart: number, keyEnd: number, valueStart: number, valueEnd: number): void => {
    for (const check of checks) check.visitHeader(keyStart, keyEnd, valueStart, valueEnd);
  };
  const invalid: { readonly index: number; readonly fault: Fault }[] = [];
  for (let index = 0; invalid.length < INVALID_RECORDS_MAX && cursor.next(); index++) {
    cursor.readHeaders(visit);
    let fault: Fault | undefined;
    for (const check of checks) fault = check.finishRecord(fault);
    if (fault) invalid.push({ index, fault });
  }
  const [first] = invalid;
  if (!first) return undefined;
  const [indexes, faults] = [invalid.map(({ index }) => index), invalid.map(({ fault }) => fault.message)];
  const count = invalid.length < INVALID_RECORDS_MAX ? invalid.length : `at least ${INVALID_RECORDS_MAX}`;
  const error = new InvalidRecords('INVALID_RECORD', indexes, first.fault.message, count, faults);
  return { reason: invalid.some(({ fault }) => fault.isUnknown) ? 'unknown_id' : 'missing_id', error };
}

interface Fault {
  readonly isUnknown: boolean;
  readonly message: string;
}

/** Checks the schema ids of either the keys or the values of one batch. */
class PartCheck {
  readonly #cursor: RecordCursor;
  readonly #rule: SubjectRule;
  readonly #isRegistered: IsRegistered;
  readonly #headerName: string;
  /**
   * The byte position in the batch of each schema id or GUID already accepted, keyed by its first four bytes.
   */
  readonly #accepted = new Map<number, number>();
  /** The byte range of the current record's last schema id header, or -1 if it has none. */
  #headerStart = -1;
  #headerEnd = -1;

  constructor(cursor: RecordCursor, rule: SubjectRule, isRegistered: IsRegistered) {
    this.#cursor = cursor;
    this.#rule = rule;
    this.#isRegistered = isRegistered;
    this.#headerName = `__${rule.part}_schema_id`;
  }

  visitHeader(keyStart: number, keyEnd: number, valueStart: number, valueEnd: number): void {
    const name = this.#headerName;
    if (keyEnd - keyStart !== name.length) return;
    for (let at = 0; at < name.length; at++)
      if (this.#cursor.bytes[keyStart + at] !== name.charCodeAt(at)) return;
    this.#headerStart = valueStart;
    this.#headerEnd = valueEnd;
  }

  /**
   * Checks the schema id of the current record's key or value, and returns the fault, if any. A fault already
   * found in this record (`earlier`) takes precedence. A null key or value has no schema, and passes.
   */
  finishRecord(earlier: Fault | undefined): Fault | undefined {
    const cursor = this.#cursor;
    const isKey = this.#rule.part === 'key';
    const headerStart = this.#headerStart;
    this.#headerStart = -1;
    if (earlier || !(isKey ? cursor.hasKey : cursor.hasValue)) return earlier;
    if (headerStart >= 0) return this.#check(headerStart, this.#headerEnd, true);
    return isKey
      ? this.#check(cursor.keyStart, cursor.keyEnd, false)
      : this.#check(cursor.valueStart, cursor.valueEnd, false);
  }

  #check(start: number, end: number, isHeader: boolean): Fault | undefined {
    const { bytes } = this.#cursor;
    const isGuid = isHeader && bytes[start] === GUID_MAGIC;
    const length = isGuid ? GUID_BYTES : ID_BYTES;
    if (end - start < length || (!isGuid && bytes[start] !== ID_MAGIC)) return this.#missing(isHeader);
    const head = readInt32(bytes, start + 1);
    const seen = this.#accepted.get(head);
    if (seen !== undefined && areEqual(bytes, seen, start, length)) return undefined;
    const id = isGuid ? guidFromBytes(bytes.subarray(start + 1, start + GUID_BYTES)) : head;
    if (!this.#isRegistered(this.#rule, id)) return this.#unknown(id);
    this.#accepted.set(head, start);
    return undefined;
  }

  #missing(isHeader: boolean): Fault {
    const { part } = this.#rule;
    const problem = isHeader
      ? `the header ${this.#headerName} holds no schema id`
      : `the ${part} does not begin with a schema id`;
    const remedy = `confluent.${part}.schema.validation requires a serializer that uses the schema registry`;
    return { isUnknown: false, message: `${problem}; ${remedy}` };
  }

  #unknown(id: number | string): Fault {
    const { topic, part, strategy } = this.#rule;
    const subject = {
      topic: `${topic}-${part}`,
      record: '<record name>',
      topicRecord: `${topic}-<record name>`,
    }[strategy];
    const message = `the ${part} has the schema id ${id}, which is not registered under the subject ${subject}, as confluent.${part}.schema.validation requires`;
    return { isUnknown: true, message };
  }
}

function areEqual(bytes: Uint8Array, first: number, second: number, length: number): boolean {
  for (let at = 0; at < length; at++) if (bytes[first + at] !== bytes[second + at]) return false;
  return true;
}
