/** Parses and validates the bodies and query parameters of registry requests. */

import * as z from 'zod';
import { isLevel, LEVELS } from './compatibility.ts';
import { CONFIG_FIELDS } from './config.ts';
import { RegistryError, registryErrors } from './errors.ts';
import { metadataShape, ruleSetShape } from './metadata.ts';
import { REFERENCED_MAX } from './reading-schemas.ts';
import type { SentSchema } from './registering.ts';
import { LATEST } from './schema.ts';
import type { ConfigUpdate } from './settings.ts';

const BAD_REQUEST = 400;
/**
 * The maximum nesting depth of a request body. Metadata and rules are stored as they are sent, and deep
 * nesting would overflow the stack in `JSON.stringify`.
 */
const BODY_DEPTH_MAX = 100;
/**
 * The maximum number of JSON values in a request body. The size limit is not enough, because parsing takes
 * far longer per value than per character.
 */
const BODY_VALUES_MAX = 100_000;
/** The size of an empty object from `JSON.parse`, with the reference to it. */
const VALUE_BYTES = 64;

const schemaRequest = z.object({
  schema: z.string().nullish(),
  schemaType: z.enum(['AVRO', 'JSON', 'PROTOBUF']).nullish(),
  // Check the length first, because zod allocates an error for each invalid item.
  references: z
    .array(z.unknown())
    .max(REFERENCED_MAX)
    .pipe(z.array(z.object({ name: z.string(), subject: z.string(), version: z.int32() })))
    .nullish(),
  metadata: metadataShape.nullish(),
  ruleSet: ruleSetShape.nullish(),
  // An `id` or `version` of 0 means that the field is not set. So does an `id` of -1.
  id: z.int32().nullish(),
  version: z.int32().nullish(),
});

/**
 * Parses a request body as a JSON object.
 * @throws RegistryError
 */
export function jsonOf(body: Uint8Array): Record<string, unknown> {
  checkStructure(body);
  try {
    const read: unknown = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(body));
    if (typeof read === 'object' && read !== null && !Array.isArray(read))
      return read as Record<string, unknown>;
  } catch (error) {
    throw new RegistryError(BAD_REQUEST, `The body is not valid JSON: ${(error as Error).message}`);
  }
  throw new RegistryError(BAD_REQUEST, 'The body must be a JSON object');
}

/** Returns about the most memory that a body of this size needs as bytes, text and values. */
export const memoryOfBody = (bytes: number): number =>
  3 * bytes + VALUE_BYTES * Math.min(BODY_VALUES_MAX, bytes / 2);

const [QUOTE, BACKSLASH, COMMA, ...BRACKETS] = [...'"\\,[{]}'].map((character) => character.charCodeAt(0));

/** Limits the nesting and the number of values before the body is parsed. */
function checkStructure(body: Uint8Array): void {
  let depth = 0;
  let values = 0;
  for (let at = 0; at < body.length; at++) {
    const byte = body[at] as number;
    if (byte === QUOTE) {
      for (at++; at < body.length && body[at] !== QUOTE; at++) if (body[at] === BACKSLASH) at++;
      continue;
    }
    const bracket = BRACKETS.indexOf(byte);
    if (bracket >= 0) depth += bracket < 2 ? 1 : -1;
    if (byte === COMMA || bracket >= 2) values++;
    if (depth > BODY_DEPTH_MAX)
      throw new RegistryError(BAD_REQUEST, `The body is nested deeper than ${BODY_DEPTH_MAX} levels`);
    if (values > BODY_VALUES_MAX)
      throw new RegistryError(BAD_REQUEST, `The body has more than ${BODY_VALUES_MAX} values`);
  }
}

const describeIssue = ({ issues: [issue] }: z.ZodError, ...path: string[]): string =>
  `${[...path, ...(issue?.path ?? [])].join('.')}: ${issue?.message}`;

export function schemaOf(body: Uint8Array): SentSchema {
  const { data, error } = schemaRequest.safeParse(jsonOf(body));
  if (!data) {
    const reject =
      error.issues[0]?.path[0] === 'ruleSet' ? registryErrors.invalidRuleSet : registryErrors.invalidSchema;
    throw reject(describeIssue(error));
  }
  const { schema, schemaType, references, metadata, ruleSet, id, version } = data;
  // A request may omit the schema text if it changes only the metadata or the rule set.
  if (!schema && !metadata && !ruleSet) throw registryErrors.invalidSchema('"schema" is missing or empty');
  return {
    type: schemaType ?? 'AVRO',
    text: schema ?? '',
    references: references ?? [],
    ...(metadata && { metadata }),
    ...(ruleSet && { ruleSet }),
    ...(id == null || id <= 0 ? {} : { id }),
    ...(version == null || (version <= 0 && version !== LATEST) ? {} : { version }),
  };
}

/**
 * Parses a config update. It accepts `compatibilityLevel` as well as `compatibility`, so that a GET response
 * can be sent back with PUT.
 */
export function configUpdateOf(body: Uint8Array): ConfigUpdate {
  const { compatibilityLevel, compatibility = compatibilityLevel, ...update } = jsonOf(body);
  for (const [name, shape] of Object.entries(CONFIG_FIELDS)) {
    const { error } = shape.nullish().safeParse(update[name]);
    if (error)
      throw (shape === ruleSetShape ? registryErrors.invalidRuleSet : registryErrors.invalidConfig)(
        describeIssue(error, name),
      );
  }
  if (compatibility === undefined) return update;
  const level = typeof compatibility === 'string' ? compatibility.toUpperCase() : '';
  if (compatibility !== null && !isLevel(level)) throw registryErrors.invalidLevel(LEVELS);
  return { ...update, compatibilityLevel: compatibility && level };
}

/** Parses a version number. Returns undefined for `latest` and -1. */
export function versionOf(text: string): number | undefined {
  if (text === 'latest' || text === '-1') return undefined;
  const version = Number(text);
  if (!/^\d{1,10}$/.test(text) || version < 1 || version > 0x7fff_ffff)
    throw registryErrors.invalidVersion(text);
  return version;
}

/** Reads a boolean query parameter. Case is ignored, because Python clients send `True`. */
export const flag = (query: URLSearchParams, name: string): boolean =>
  query.get(name)?.toLowerCase() === 'true';

/** Paginates a list by the query parameters `offset` and `limit`. A limit below 1 means no limit. */
export function page<T>(list: readonly T[], query: URLSearchParams): readonly T[] {
  const [offset, limit] = [Number(query.get('offset') ?? 0), Number(query.get('limit') ?? 0)];
  if (!Number.isInteger(offset) || offset < 0 || !Number.isInteger(limit))
    throw new RegistryError(
      BAD_REQUEST,
      'offset and limit must be integers, and offset must not be negative',
    );
  return list.slice(offset, limit > 0 ? offset + limit : undefined);
}
