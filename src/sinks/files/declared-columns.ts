import { Cache } from '../../schema/cache.ts';
import type { SchemaRegistry } from '../../schema/registry-client.ts';
import { idIn, type SchemaId, tagIn } from '../../schema/wire-format.ts';
import type { SinkRecord } from '../store.ts';
import type { Columns, ColumnType } from './columns.ts';

/**
 * The columns that the schemas of the values declare, in Avro and JSON Schema: so all files have the same ones, also where a whole
 * number stands for a fraction, or a field is null in all records of a file.
 */
export class DeclaredColumns {
  readonly #ofSchema: Cache<SchemaId, Columns>;

  constructor(registry: SchemaRegistry) {
    this.#ofSchema = new Cache(
      async (id) => {
        const { schema, schemaType = 'AVRO' } = await registry.schema(id);
        if (schemaType === 'PROTOBUF') return new Map();
        return schemaType === 'AVRO' ? inAvro(JSON.parse(schema)) : inJsonSchema(JSON.parse(schema));
      },
      (columns) => JSON.stringify([...columns]).length,
    );
  }

  /** Those of every schema that is met for the first time. */
  async addTo(columns: Columns, seen: Set<SchemaId>, records: readonly SinkRecord[]): Promise<void> {
    for (const { source } of records) {
      const tag = source.value && tagIn(source.value, source.headers, false);
      if (!tag) continue;
      const id = idIn(tag);
      if (seen.has(id)) continue;
      await this.#ofSchema.load(id);
      for (const [name, type] of this.#ofSchema.get(id)) if (!columns.has(name)) columns.set(name, type);
      seen.add(id);
    }
  }
}

interface AvroType {
  readonly type: unknown;
  readonly logicalType?: string;
  readonly fields?: readonly { readonly name: string; readonly type: unknown }[];
}

const AVRO: Readonly<Record<string, ColumnType>> = {
  boolean: 'BOOLEAN',
  int: 'INT64',
  long: 'INT64',
  float: 'DOUBLE',
  double: 'DOUBLE',
  bytes: 'BYTE_ARRAY',
  fixed: 'BYTE_ARRAY',
};

const inAvro = ({ fields = [] }: AvroType): Columns =>
  new Map(fields.map(({ name, type }) => [name, avroColumn(type)]));

function avroColumn(type: unknown): ColumnType {
  if (Array.isArray(type)) {
    const [some, ...others] = type.filter((each) => each !== 'null');
    return others.length === 0 ? avroColumn(some) : 'STRING';
  }
  if (typeof type === 'string') return AVRO[type] ?? 'STRING';
  const { type: inner, logicalType } = type as AvroType;
  return logicalType === 'timestamp-millis' ? 'TIMESTAMP' : avroColumn(inner);
}

const JSON_SCHEMA: Readonly<Record<string, ColumnType>> = {
  boolean: 'BOOLEAN',
  integer: 'INT64',
  number: 'DOUBLE',
};

interface JsonSchema {
  readonly properties?: Readonly<Record<string, { readonly type?: unknown }>>;
}

const inJsonSchema = ({ properties = {} }: JsonSchema): Columns =>
  new Map(
    Object.entries(properties).map(([name, { type }]) => {
      const [some, ...others] = [type].flat().filter((each) => each !== 'null');
      return [name, (others.length === 0 && JSON_SCHEMA[String(some)]) || 'STRING'];
    }),
  );
