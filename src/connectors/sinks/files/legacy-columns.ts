import { Cache } from '../../../schemas/serdes/cache.ts';
import { SchemaRegistry } from '../../../schemas/serdes/registry-client.ts';
import { RegistrySession } from '../../../schemas/serdes/registry-session.ts';
import type { SchemaId } from '../../../schemas/serdes/wire-format.ts';
import type { SinkRecord } from '../store.ts';
import type { Hint } from './inferred-column.ts';

export type Hints = ReadonlyMap<string, Hint>;

/**
 * Derives column types from Avro and JSON schemas for `valueTypes: legacy`. Only top-level fields and
 * primitive types are considered.
 */
export class LegacyColumns {
  readonly #ofSchema: Cache<SchemaId, Hints>;
  readonly #session = new RegistrySession();
  readonly #doubles: Hints;
  /**
   * The column types of each record passed to `prepare`. They are kept per record, because loads for other
   * partitions may evict the record's schema from the cache.
   */
  readonly #ofRecord = new WeakMap<SinkRecord['source'], Hints>();

  /** @param doubles columns that are DOUBLE whatever number type the schema gives them */
  constructor(url: string, doubles: readonly string[]) {
    let registry: SchemaRegistry | undefined;
    this.#doubles = new Map(doubles.map((name) => [name, 'double']));
    this.#ofSchema = new Cache(
      async (id) => {
        registry ??= new SchemaRegistry({ url });
        const { schema, schemaType = 'AVRO' } = await registry.schema(id, undefined, undefined, {
          session: this.#session,
        });
        if (schemaType === 'PROTOBUF') return this.#doubles;
        const declared =
          schemaType === 'AVRO' ? inAvro(JSON.parse(schema)) : inJsonSchema(JSON.parse(schema));
        return new Map([
          ...declared,
          ...[...this.#doubles].filter(([name]) => declared.get(name) !== 'string'),
        ]);
      },
      (columns) => JSON.stringify([...columns]).length,
      this.#session.generation,
    );
  }

  async prepare(records: readonly SinkRecord[]): Promise<void> {
    const nodes = records[0]?.nodes;
    if (nodes) this.#session.admit({ nodes });
    for (const { typedValue, source } of records) {
      const id = typedValue?.schemaId;
      if (id === undefined) continue;
      const loading = this.#ofSchema.load(id);
      if (loading) await loading;
      this.#ofRecord.set(source, this.#ofSchema.get(id));
    }
  }

  /** Returns the expected column types for a record, which must have been passed to `prepare` first. */
  of({ source }: SinkRecord): Hints {
    return this.#ofRecord.get(source) ?? this.#doubles;
  }
}

interface AvroType {
  readonly type: unknown;
  readonly logicalType?: string;
  readonly fields?: readonly { readonly name: string; readonly type: unknown }[];
}

const AVRO: ReadonlyMap<string, Hint> = new Map([
  ['boolean', 'boolean'],
  ['int', 'integer'],
  ['long', 'integer'],
  ['float', 'double'],
  ['double', 'double'],
  ['bytes', 'bytes'],
  ['fixed', 'bytes'],
]);

const inAvro = ({ fields = [] }: AvroType): Hints =>
  new Map(fields.map(({ name, type }) => [name, avroColumn(type)]));

function avroColumn(type: unknown): Hint {
  if (Array.isArray(type)) {
    const [some = 'null', ...others] = type.filter((each) => each !== 'null');
    return others.length === 0 ? avroColumn(some) : 'string';
  }
  if (typeof type === 'string') return AVRO.get(type) ?? 'string';
  const { type: inner, logicalType } = type as AvroType;
  return logicalType === 'timestamp-millis' ? 'timestamp' : avroColumn(inner);
}

const JSON_SCHEMA: ReadonlyMap<unknown, Hint> = new Map([
  ['boolean', 'boolean'],
  ['integer', 'integer'],
  ['number', 'double'],
]);

interface JsonSchema {
  readonly properties?: Readonly<Record<string, { readonly type?: unknown }>>;
}

const inJsonSchema = ({ properties = {} }: JsonSchema): Hints =>
  new Map(
    Object.entries(properties).map(([name, { type }]) => {
      const [some, ...others] = [type].flat().filter((each) => each !== 'null');
      return [name, (others.length === 0 && JSON_SCHEMA.get(some)) || 'string'];
    }),
  );
