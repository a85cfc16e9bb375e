/** The common interface of the schema formats. Implementations do no I/O. */

import { registerTwin } from '../../../core/platform/process/twin-classes.ts';

/** A schema format, as named by the `schemaType` field of the registry API. */
export type SchemaType = 'AVRO' | 'JSON' | 'PROTOBUF';

/** A referenced schema. `name` is an Avro type name, a `$ref` URI or a Protobuf import path. */
export interface ReferencedText {
  readonly name: string;
  readonly schema: string;
}

export interface SchemaFormat<Parsed = unknown> {
  readonly type: SchemaType;
  /**
   * Parses a schema. `references` must include transitive references, each after its dependencies. A `new`
   * schema is validated strictly. A `stored` one may break rules that were not always enforced, such as the
   * types of defaults.
   * @throws InvalidSchema
   */
  parse(text: string, references: readonly ReferencedText[], origin?: 'new' | 'stored'): Parsed;
  /** Returns the text that is stored and compared. It does not depend on the white space of the input. */
  canonical(parsed: Parsed): string;
  /**
   * Returns the text for `normalize=true`, which also removes insignificant differences such as attribute
   * order.
   */
  normalized(parsed: Parsed): string;
  /**
   * Returns a text that depends neither on attribute order nor on whether a type is referenced or inlined.
   * Only Avro needs this, because its client libraries reorder attributes and inline references.
   */
  resolved?(parsed: Parsed): string;
  /**
   * Returns the schema without the details that earlier releases and Confluent's registry do not store, so
   * that a lookup also matches the schemas that they stored.
   */
  asFormerlyStored?(parsed: Parsed): Parsed;
  /** The names of the top-level fields. */
  fieldNames(parsed: Parsed): readonly string[];
  /** The names that serializers derive a subject from under a record name strategy. */
  recordNames(parsed: Parsed): readonly string[];
  /** Returns the binary form of the schema in base64, for `format=serialized`. Protobuf only. */
  serialized?(parsed: Parsed): string;
  /** Lists the reasons why `reader` cannot read all data written with `writer`. Empty if they are compatible. */
  incompatibilities(reader: Parsed, writer: Parsed): readonly string[];
}

/** Thrown for a schema that is not valid in its format. The message gives the location and the reason. */
export class InvalidSchema extends Error {
  override readonly name = 'InvalidSchema';
}
registerTwin('InvalidSchema', InvalidSchema);
