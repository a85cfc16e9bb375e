import type { Case, Message } from '../cases.ts';
import type { RecordType, RecordValue, Rules, UnionType, Version } from '../model.ts';

/** The record types of a topic's keys or values. */
export interface Schema {
  readonly events: UnionType;
  readonly layout: Case['layout'];
  readonly version: Version;
}

/** What the property needs to know about Avro, Protobuf or JSON Schema. */
export interface Format {
  /** Matches the format's name in an error message. */
  readonly title: RegExp;
  readonly rules: Rules;
  /** True if the record types of one serde have separate subjects. */
  readonly hasSubjectPerType: boolean;
  /** Returns the options of the serde that specify the schema. */
  options(schema: Schema): object;
  /** Returns what the registry must have under the id of a record of this type. */
  registered(schema: Schema, type: RecordType): { schema: string; schemaType?: 'PROTOBUF' | 'JSON' };
  /** Returns the template of the object to send, and whether the serde must reject it as ambiguous. */
  given(schema: Schema, value: RecordValue, message: Message): { template: unknown; isAmbiguous: boolean };
  /** Asserts that a consumer's object is this value. */
  expectDecoded(schema: Schema, value: RecordValue, decoded: unknown, where: string): void;
  /** Asserts that an independent library reads this value from the bytes after the schema id. */
  expectEncoded(schema: Schema, value: RecordValue, payload: Buffer, where: string): void;
  /** Returns true if the first schema may reject every record of its successor. */
  mayRejectSuccessor?(type: RecordType): boolean;
}
