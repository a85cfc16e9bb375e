/** The languages in which schemas are written, each behind the same few questions. Pure: no topic, no HTTP. */

/** Confluent's names of the languages. */
export type SchemaType = 'AVRO' | 'JSON' | 'PROTOBUF';

/** Another schema that this one uses: under the name of an Avro type, the URI of a `$ref`, or the path of an import. */
export interface ReferencedText {
  readonly name: string;
  readonly schema: string;
}

export interface SchemaFormat<Parsed = unknown> {
  readonly type: SchemaType;
  /**
   * Reads a schema. Its references come with all that they refer to themselves, in an order in which each comes behind
   * those that it needs. A new schema must keep rules that were not always enforced, such as defaults of the right type;
   * one that is stored already may break them.
   * @throws InvalidSchema
   */
  parse(text: string, references: readonly ReferencedText[], origin?: 'new' | 'stored'): Parsed;
  /** The text under which a schema is stored and compared: two that only differ in white space are the same. */
  canonical(parsed: Parsed): string;
  /** The same without what means nothing, such as the order of attributes (`normalize=true`). */
  normalized(parsed: Parsed): string;
  /**
   * The same text for schemas that are equal whatever the order of their attributes, and whether they refer to a type
   * or define it. Only Avro has one: its libraries reorder attributes and write out references.
   */
  resolved?(parsed: Parsed): string;
  /** The schema without what earlier releases and Confluent's registry do not store, so that a lookup finds it there. */
  asFormerlyStored?(parsed: Parsed): Parsed;
  /** The names of the top-level fields. */
  fieldNames(parsed: Parsed): readonly string[];
  /** The names that serializers derive a subject from under a record name strategy. */
  recordNames(parsed: Parsed): readonly string[];
  /** The binary form of the schema in base64, for clients that ask for `format=serialized`. Only Protobuf has one. */
  serialized?(parsed: Parsed): string;
  /** The reasons why a reader with one schema cannot read all that was written with another; none if it can. */
  obstacles(reader: Parsed, writer: Parsed): readonly string[];
}

/** The text is no schema of its language. The message says where, and why. */
export class InvalidSchema extends Error {
  override readonly name = 'InvalidSchema';
}
