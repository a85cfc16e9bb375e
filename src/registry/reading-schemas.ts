import type { ParsedSchema } from './compatibility.ts';
import { refusals } from './errors.ts';
import { spend, spendOnText } from './formats/effort.ts';
import type { ReferencedText } from './formats/format.ts';
import { formatOf } from './formats/index.ts';
import { contextOf, inContext, type RegisteredSchema, type Schema, type SchemaReference } from './schema.ts';
import type { RegistryState } from './state.ts';

/** A schema may build on others, those on further ones, and so on; beyond this many it is refused. */
export const REFERENCED_MAX = 1_000;

/** The work of parsing a schema, however short it is. */
const SCHEMA_WORK = 100;

/** Reads a schema with all that it refers to. @throws InvalidSchema, or RegistryError if a reference leads nowhere */
export function parse(
  state: RegistryState,
  subject: string,
  schema: Schema,
  origin: 'new' | 'stored' = 'new',
): ParsedSchema {
  const referenced = referencedTexts(state, contextOf(subject), schema.references);
  spend(SCHEMA_WORK * (1 + referenced.length));
  return { type: schema.type, parsed: formatOf(schema.type).parse(schema.text, referenced, origin) };
}

/** The query asks for the binary form that Protobuf has. */
export const isSerialized = (query: URLSearchParams): boolean => query.get('format') === 'serialized';

/** The schema as a query asks for it. */
export function inForm<T extends RegisteredSchema>(
  state: RegistryState,
  schema: T,
  query: URLSearchParams,
): T {
  if (!isSerialized(query) || schema.type !== 'PROTOBUF') return schema;
  const { parsed } = parse(state, schema.subject, schema, 'stored');
  return { ...schema, text: formatOf(schema.type).serialized?.(parsed) ?? schema.text };
}

/** The texts of all referenced schemas, each behind those that it needs itself. */
function referencedTexts(
  state: RegistryState,
  context: string,
  references: readonly SchemaReference[],
): ReferencedText[] {
  const found = new Map<string, ReferencedText>();
  const path = new Set<string>();
  const visit = ({ name, subject, version }: SchemaReference): void => {
    spend(1);
    if (found.has(spendOnText(name))) return;
    if (path.has(name))
      throw refusals.invalidSchema(`it refers to itself by way of ${[...path, name].join(', ')}`);
    if (found.size + path.size >= REFERENCED_MAX)
      throw refusals.invalidSchema(`it has more than ${REFERENCED_MAX} references`);
    const versions = state.versions(inContext(context, spendOnText(subject)));
    spend(versions.length / 16);
    const target = versions.findLast((each) => (version === -1 ? !each.isDeleted : each.version === version));
    if (!target)
      throw refusals.invalidSchema(
        `the reference ${name} leads to version ${version} of ${subject}, which is not there`,
      );
    path.add(name);
    target.references.forEach(visit);
    path.delete(name);
    found.set(name, { name, schema: target.text });
  };
  references.forEach(visit);
  return [...found.values()];
}
