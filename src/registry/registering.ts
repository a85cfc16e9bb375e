/** Decides what happens to a schema that somebody registers. Pure. */

import {
  DEFAULT_LEVEL,
  type EarlierSchema,
  isLevel,
  type Level,
  obstaclesTo,
  type ParsedSchema,
} from './compatibility.ts';
import { refusals } from './errors.ts';
import { formatOf } from './formats/index.ts';
import { checkLength } from './formats/json.ts';
import { guidOf } from './guid.ts';
import { parse } from './reading-schemas.ts';
import { type Change, schemaRecord } from './records.ts';
import { contextOf, isSame, type RegisteredSchema, type Schema, type SchemaIdentity } from './schema.ts';
import type { RegistryState } from './state.ts';

/** A schema as a client sends it. */
export interface SentSchema extends Schema {
  /** Only in mode IMPORT, where a registry moves in with its ids. */
  readonly id?: number;
  readonly version?: number;
}

export interface Decision<T> {
  readonly answer: T;
  /** The record to write; none if nothing changes. */
  readonly change?: Change;
}

export interface HowToRegister {
  /** Compares schemas without what means nothing. */
  readonly normalize?: boolean;
}

/** Gives the schema to its subject as a new version, unless one of the versions has it. */
export function register(
  state: RegistryState,
  subject: string,
  sent: SentSchema,
  how: HowToRegister,
): Decision<RegisteredSchema> {
  const mode = state.mode(subject);
  if (mode.startsWith('READONLY')) throw refusals.notPermitted(`Subject ${subject} is in read-only mode`);
  if (sent.id !== undefined && mode !== 'IMPORT')
    throw refusals.notPermitted(`Subject ${subject} is not in import mode`);
  if (sent.id === undefined && mode === 'IMPORT')
    throw refusals.notPermitted(`Subject ${subject} is in import mode, where a schema comes with its id`);
  const { schema, parsed } = read(state, subject, sent, how);
  const wanted = { type: schema.type, guid: guidOf(schema) };
  const versions = state.versions(subject);
  const known = versions.findLast((each) => !each.isDeleted && isSame(each, wanted));
  if (known && (sent.id ?? known.id) === known.id && (sent.version ?? known.version) === known.version)
    return { answer: known };
  if (sent.id === undefined) {
    const obstacles = obstaclesTo(parsed, earlierThan(state, versions), levelOf(state, subject));
    if (obstacles.length > 0) throw refusals.incompatible(subject, obstacles);
  }
  const context = contextOf(subject);
  const id = sent.id ?? idOf(state, context, wanted) ?? state.lastId(context) + 1;
  const others = state.withId(context, id);
  if (others.some((other) => !isSame(other, wanted)))
    throw refusals.notPermitted(`Overwrite new schema with id ${id} is not permitted.`);
  const version = sent.version ?? (versions.at(-1)?.version ?? 0) + 1;
  const registered = { ...schema, ...wanted, subject, version, id, isDeleted: false };
  return { answer: registered, change: schemaRecord(registered) };
}

/** Finds the version of a subject that has this schema. @throws RegistryError if there is none */
export function lookUp(
  state: RegistryState,
  subject: string,
  sent: Schema,
  { normalize, withDeleted }: HowToRegister & { readonly withDeleted: boolean },
): RegisteredSchema {
  const versions = state.versions(subject).filter(({ isDeleted }) => withDeleted || !isDeleted);
  if (versions.length === 0) throw refusals.subjectNotFound(subject);
  const { schema } = read(state, subject, sent, { normalize: normalize ?? false });
  const wanted = { type: schema.type, guid: guidOf(schema) };
  const found = versions.findLast((each) => isSame(each, wanted));
  if (!found) throw refusals.schemaNotFound();
  return found;
}

/** The reasons why a schema could not follow these versions at the level of the subject. */
export function compatibilityWith(
  state: RegistryState,
  subject: string,
  sent: Schema,
  versions: readonly RegisteredSchema[],
  how: HowToRegister,
): string[] {
  const { parsed } = read(state, subject, sent, how);
  return obstaclesTo(parsed, earlierThan(state, versions), levelOf(state, subject));
}

function levelOf(state: RegistryState, subject: string): Level {
  const level = state.config(subject).compatibilityLevel ?? DEFAULT_LEVEL;
  return isLevel(level) ? level : DEFAULT_LEVEL;
}

function read(
  state: RegistryState,
  subject: string,
  { type, text, references, metadata, ruleSet }: Schema,
  { normalize }: HowToRegister,
): { readonly schema: Schema; readonly parsed: ParsedSchema } {
  const parsed = parse(state, subject, { type, text, references });
  const format = formatOf(type);
  const isNormalized = normalize || state.config(subject).normalize === true;
  const plain = isNormalized ? format.normalized(parsed.parsed) : format.canonical(parsed.parsed);
  // A longer text could be stored, but never parsed again.
  checkLength(plain);
  const extras = { ...(metadata == null ? {} : { metadata }), ...(ruleSet == null ? {} : { ruleSet }) };
  return { schema: { type, text: plain, references, ...extras }, parsed };
}

/** The same schema has the same id in every subject of a context. */
const idOf = (state: RegistryState, context: string, wanted: SchemaIdentity): number | undefined =>
  state.withGuid(wanted.guid).find((each) => isSame(each, wanted) && contextOf(each.subject) === context)?.id;

/** A version is parsed only when it is compared: most levels look at the latest one alone. */
function earlierThan(state: RegistryState, versions: readonly RegisteredSchema[]): EarlierSchema[] {
  return versions
    .filter(({ isDeleted }) => !isDeleted)
    .map((each) => ({
      type: each.type,
      version: each.version,
      get parsed() {
        return parse(state, each.subject, each, 'stored').parsed;
      },
    }));
}
