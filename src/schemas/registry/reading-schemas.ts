import type { ParsedSchema } from './compatibility.ts';
import { registryErrors } from './errors.ts';
import { InvalidSchema, type ReferencedText } from './formats/format.ts';
import { formatOf } from './formats/index.ts';
import { spend, spendOnText } from './formats/work-budget.ts';
import { LATEST, type RegisteredSchema, type Schema, type SchemaReference } from './schema.ts';
import type { RegistryState } from './state.ts';

/** The maximum number of direct and transitive references of a schema. */
export const REFERENCED_MAX = 1_000;

/** The fixed cost of parsing a schema, which counts toward the CPU limit `registry.workMax`. */
const SCHEMA_WORK = 100;

/**
 * Parses a schema with its transitive references.
 * @throws InvalidSchema, or RegistryError if a reference cannot be resolved
 */
export function parse(
  state: RegistryState,
  subject: string,
  schema: Schema,
  origin: 'new' | 'stored' = 'new',
): ParsedSchema {
  const referenced = referencedTexts(state, subject, schema.references);
  if (origin === 'new') assertLiveReferences(state, subject, schema.references);
  spend(SCHEMA_WORK * (1 + referenced.length));
  return { type: schema.type, parsed: formatOf(schema.type).parse(schema.text, referenced, origin) };
}

/**
 * Replaces `LATEST` in each reference with the current version number, so that a new version of the
 * referenced subject cannot change a registered schema.
 */
export const pinned = (
  state: RegistryState,
  subject: string,
  references: readonly SchemaReference[],
): SchemaReference[] =>
  references.map((each) => ({ ...each, version: state.referenceTarget(subject, each)?.version ?? LATEST }));

/** True if the query requests the binary form of a Protobuf schema. */
export const isSerialized = (query: URLSearchParams): boolean => query.get('format') === 'serialized';

/** Converts a schema to the format that the query requests. */
export function inRequestedFormat<T extends RegisteredSchema>(
  state: RegistryState,
  schema: T,
  query: URLSearchParams,
): T {
  if (!isSerialized(query) || schema.type !== 'PROTOBUF') return schema;
  const { parsed } = parse(state, schema.subject, schema, 'stored');
  return { ...schema, text: formatOf(schema.type).serialized?.(parsed) ?? schema.text };
}

function assertLiveReferences(
  state: RegistryState,
  subject: string,
  references: readonly SchemaReference[],
): void {
  const deleted = references.find((each) => state.referenceTarget(subject, each)?.isDeleted);
  if (deleted)
    throw new InvalidSchema(
      `the reference ${deleted.name} points to version ${deleted.version} of ${deleted.subject}, which is deleted`,
    );
}

/** Returns the texts of all transitively referenced schemas, each after its dependencies. */
function referencedTexts(
  state: RegistryState,
  referrer: string,
  references: readonly SchemaReference[],
): ReferencedText[] {
  const found = new Map<string, ReferencedText>();
  const path = new Set<string>();
  const visit = (from: string, reference: SchemaReference): void => {
    const { name, subject, version } = reference;
    spend(1);
    if (found.has(spendOnText(name))) return;
    if (path.has(name))
      throw registryErrors.invalidSchema(`it refers to itself through ${[...path, name].join(', ')}`);
    if (found.size + path.size >= REFERENCED_MAX)
      throw registryErrors.invalidSchema(`it has more than ${REFERENCED_MAX} references`);
    spendOnText(subject);
    const target = state.referenceTarget(from, reference);
    if (!target)
      throw registryErrors.invalidSchema(
        `the reference ${name} points to version ${version} of ${subject}, which does not exist`,
      );
    path.add(name);
    for (const each of target.references) visit(target.subject, each);
    path.delete(name);
    found.set(name, { name, schema: target.text });
  };
  for (const each of references) visit(referrer, each);
  return [...found.values()];
}
