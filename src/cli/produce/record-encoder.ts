/** Turns the keys and values of the input into bytes: with a schema of the registry, or as text. */

import { asError } from '../../core/platform/as-error.ts';
import { textOf, unmarked } from '../../core/platform/text/text-encoding.ts';
import type { SubjectEncoder, TypedSchemas } from '../../schemas/serdes/typed.ts';
import { headerName, type SchemaId } from '../../schemas/serdes/wire-format.ts';
import { type CellOptions, CellReader } from '../../values/cell-reader.ts';
import { fieldsByName } from '../../values/conform.ts';
import { parseJson, printJson, scalarText } from '../../values/json.ts';
import type { Type } from '../../values/type.ts';
import { bare, isFields, isList, type Value } from '../../values/value.ts';
import { type SchemaName, utf8Bytes, utf8Text } from '../record-json.ts';
import { UsageError } from '../run.ts';
import { headerOf } from './line-parser.ts';
import {
  type Batches,
  describePosition,
  type InputHeader,
  type InputRecord,
  type LineRecord,
  type Parsed,
  type Position,
  type Positioned,
} from './line-record.ts';
import type { RecordCheck } from './topic-check.ts';

export interface EncodingOptions extends CellOptions {
  readonly topic: string;
  /** Headers to add to every record, as `name=value`. */
  readonly header?: readonly string[] | undefined;
  /** The registry subjects whose schemas encode values (`schema`) and keys (`keySchema`). */
  readonly schema?: string | undefined;
  readonly keySchema?: string | undefined;
  readonly message?: string | undefined;
  readonly keyMessage?: string | undefined;
  /**
   * If true, each record is encoded with the schemas whose ids its JSON input row names, as printed by
   * `consume --schemas`.
   */
  readonly schemas?: boolean | undefined;
  readonly ignoreUnknownFields?: boolean | undefined;
}

type Part = 'key' | 'value';
type Encoder = SubjectEncoder<SchemaId>;
type Schemas = Pick<TypedSchemas, 'encoder' | 'encoderById'>;

const PARTS = ['key', 'value'] as const;

/**
 * Validates the schema options of `produce`.
 * @throws UsageError if an option requires another that is missing
 */
export function checkSchemaOptions(
  options: EncodingOptions & {
    readonly input?: string | undefined;
    readonly schemaContext?: string | undefined;
  },
): void {
  const { schema, keySchema, schemas } = options;
  const rules: readonly (readonly [isBroken: boolean | undefined, message: string])[] = [
    [options.message !== undefined && schema === undefined, '--message requires --schema'],
    [options.keyMessage !== undefined && keySchema === undefined, '--key-message requires --key-schema'],
    [schemas && options.input !== 'json', '--schemas requires --input json; --schema names a subject'],
    [
      options.schemaContext !== undefined && !schemas,
      '--schema-context requires --schemas; a subject names its own context, as in :.team:orders-value',
    ],
    [
      options.ignoreUnknownFields && !schemas && (schema ?? keySchema) === undefined,
      '--ignore-unknown-fields requires a schema',
    ],
    [
      (options.decimalMark ?? options.dateOrder ?? options.timeZone ?? options.bytes) !== undefined &&
        !schemas &&
        (schema ?? keySchema) === undefined,
      '--bytes, --decimal-mark, --date-order and --time-zone require a schema; without one, text is sent as written',
    ],
  ];
  for (const [isBroken, message] of rules) if (isBroken) throw new UsageError(message);
}

export class RecordEncoder {
  readonly #options: EncodingOptions;
  readonly #check: RecordCheck;
  readonly #warn: (text: string) => void;
  readonly #cells: CellReader;
  readonly #fixedHeaders: readonly InputHeader[];
  readonly #bySubject: { key?: Encoder; value?: Encoder } = {};
  readonly #byName = new Map<string, Encoder>();
  #schemas: Schemas | undefined;

  private constructor(options: EncodingOptions, check: RecordCheck, warn: (text: string) => void) {
    this.#options = options;
    this.#check = check;
    this.#warn = warn;
    this.#cells = new CellReader(options, warn);
    this.#fixedHeaders = (options.header ?? []).map((text) => headerOf(text));
  }

  /**
   * Creates an encoder. It fetches the subjects' latest schemas only once, so that a file is validated and
   * then sent with the same schemas.
   */
  static async create(
    options: EncodingOptions,
    connect: () => Promise<Schemas>,
    check: RecordCheck,
    warn: (text: string) => void,
  ): Promise<RecordEncoder> {
    const { schema, keySchema, message, keyMessage } = options;
    const encoder = new RecordEncoder(options, check, warn);
    if (!options.schemas && (schema ?? keySchema) === undefined) return encoder;
    const schemas = await connect();
    if (options.schemas) encoder.#schemas = schemas;
    if (schema !== undefined) encoder.#bySubject.value = await schemas.encoder(schema, { message });
    if (keySchema !== undefined)
      encoder.#bySubject.key = await schemas.encoder(keySchema, { isKey: true, message: keyMessage });
    return encoder;
  }

  get valueType(): Type | undefined {
    return this.#bySubject.value?.type;
  }

  /**
   * Encodes the input records, and yields a batch only if all of its records are valid.
   * @throws Error that names the invalid line or row and field
   */
  async *encodeAll(input: Batches<InputRecord>): Batches<LineRecord> {
    for await (const batch of input) {
      if (this.#schemas) await this.#loadNamed(this.#schemas, batch);
      yield batch.map((each) => {
        try {
          const record = this.#encode(each.record);
          this.#check(record);
          return { unit: each.unit, number: each.number, line: each.line, record };
        } catch (error) {
          throw errorAt(each, error);
        }
      });
    }
  }

  async #loadNamed(schemas: Schemas, batch: readonly Positioned<InputRecord>[]): Promise<void> {
    for (const each of batch) {
      for (const part of PARTS) {
        const name = each.record[`${part}Schema`];
        if (!name || this.#bySubject[part] || this.#byName.has(nameKey(part, name))) continue;
        const origin = { topic: this.#options.topic, headers: [], isKey: part === 'key' };
        const encoder = await schemas.encoderById(name.id, origin, name.message).catch((error: unknown) => {
          throw errorAt(each, error);
        });
        this.#byName.set(nameKey(part, name), encoder);
      }
    }
  }

  #encode(record: InputRecord): LineRecord {
    const { timestamp, partition } = record;
    const headers = (record.headers ?? []).concat(this.#fixedHeaders);
    const [key, value] = [this.#bytes(record, 'key', headers), this.#bytes(record, 'value', headers)];
    if (headers.length === 0 && timestamp === undefined && partition === undefined) return { key, value };
    return {
      key,
      value,
      headers,
      ...(timestamp !== undefined && { timestamp }),
      ...(partition !== undefined && { partition }),
    };
  }

  /** Encodes the key or value, and updates the schema headers in `headers` to match. */
  #bytes(record: InputRecord, part: Part, headers: InputHeader[]): Uint8Array | null {
    const content = record[part];
    if (content === null) return null;
    const name = part === 'key' ? record.keySchema : record.valueSchema;
    const encoder = this.#bySubject[part] ?? (name && this.#byName.get(nameKey(part, name)));
    if (!encoder) {
      if (name)
        this.#warn(
          `the ${part}s were decoded with a schema, and are sent as JSON text; --schemas encodes them again`,
        );
      return content instanceof Uint8Array ? content : plainBytes(content, part);
    }
    // Treat an empty key as null. `consume --format %k` prints a null key as an empty string, so this
    // preserves null keys when its output is piped to `produce`.
    if (part === 'key' && content instanceof Uint8Array && content.length === 0) return null;
    const bytes = this.#withSchema(content, part, encoder);
    const tagHeader = headerName(part === 'key');
    const isTagInHeader = headers.some(({ key }) => key === tagHeader);
    const isSameSchema = encoder !== this.#bySubject[part];
    // The record is being encoded with the subject's schema, so remove any schema id header copied from the
    // input. Consumers would use that stale id in preference to the new one in the payload's prefix.
    if (!isSameSchema && isTagInHeader)
      headers.splice(0, headers.length, ...headers.filter(({ key }) => key !== tagHeader));
    headers.push(...encoder.headers.filter(({ key }) => !headers.some((header) => header.key === key)));
    return isSameSchema && isTagInHeader ? bytes.subarray(encoder.tag.length) : bytes;
  }

  #withSchema(content: Uint8Array | Parsed, part: Part, encoder: Encoder): Uint8Array {
    try {
      const parsed = content instanceof Uint8Array ? parsedJson(content) : content;
      const { separator } = parsed;
      const value = this.#cells.read(
        keyRecord(parsed, encoder.type) ?? parsed.value,
        encoder.type,
        separator,
      );
      return encoded(value, encoder, separator !== undefined, this.#options.ignoreUnknownFields ?? false);
    } catch (cause) {
      throw part === 'key' ? new Error(`key: ${asError(cause).message}`, { cause }) : cause;
    }
  }
}

function encoded(value: Value, encoder: Encoder, isText: boolean, ignoreUnknownFields: boolean): Uint8Array {
  try {
    return encoder.encode(value, { isText, ignoreUnknownFields });
  } catch (cause) {
    const { message } = asError(cause);
    if (ignoreUnknownFields || lenientFailure(value, encoder, isText) === message) throw cause;
    throw new Error(`${message} (--ignore-unknown-fields drops it)`, { cause });
  }
}

/** Returns the message of the error that remains with `--ignore-unknown-fields`, if any. */
function lenientFailure(value: Value, encoder: Encoder, isText: boolean): string | undefined {
  try {
    encoder.encode(value, { isText, ignoreUnknownFields: true });
    return undefined;
  } catch (error) {
    return asError(error).message;
  }
}

const nameKey = (part: Part, { id, message = '' }: SchemaName): string => `${part} ${id} ${message}`;

const errorAt = (position: Position, cause: unknown): Error =>
  new Error(`${describePosition(position)}: ${asError(cause).message}`, { cause });

function parsedJson(bytes: Uint8Array): Parsed {
  if (bytes.length === 0)
    throw new Error('the value is empty; write a tombstone as "value":null with --input json');
  // Try UTF-8 first, then detect the encoding. `--input whole` passes a file's bytes unconverted, so they may
  // be UTF-16, for example.
  return { value: parseJson(utf8Text(unmarked(bytes)) ?? textOf(bytes)) };
}

/**
 * Wraps the value of `--key-field` in an object if the key schema is a record with a field of that name. For
 * example, `7` from the field `id` becomes `{"id":7}`, as in Debezium's keys. Otherwise returns undefined.
 */
function keyRecord({ value, field }: Parsed, type: Type): Value | undefined {
  if (field === undefined || type.kind !== 'record' || isFields(bare(value))) return undefined;
  return fieldsByName(type).has(field) ? new Map([[field, value]]) : undefined;
}

/** Encodes without a schema: scalar keys as plain text, and everything else as JSON. */
function plainBytes({ value }: Parsed, part: Part): Uint8Array {
  const inner = bare(value);
  if (part === 'value' || isFields(inner) || isList(inner))
    return Buffer.from(printJson(value, { numbers: 'bare' }));
  return inner instanceof Uint8Array ? inner : utf8Bytes(scalarText(inner), 'the key');
}
