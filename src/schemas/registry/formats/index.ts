import type { SchemaFormat, SchemaType } from './format.ts';

const LOADERS: Readonly<Record<SchemaType, () => Promise<SchemaFormat>>> = {
  AVRO: async () => (await import('./avro/index.ts')).avro,
  JSON: async () => (await import('./json-schema/index.ts')).jsonSchema,
  PROTOBUF: async () => (await import('./protobuf/index.ts')).protobuf,
};
const formats = new Map<SchemaType, SchemaFormat>();

/**
 * Loads a format for `formatOf`. Formats load lazily, because most registries use only one and lookups by id
 * need none.
 */
export async function loadFormat(type: SchemaType): Promise<void> {
  if (!formats.has(type)) formats.set(type, await LOADERS[type]());
}

export const hasFormat = (type: SchemaType): boolean => formats.has(type);

export function formatOf(type: SchemaType): SchemaFormat {
  const format = formats.get(type);
  if (!format) throw new Error(`${type} is not loaded: await loadFormat first`);
  return format;
}
