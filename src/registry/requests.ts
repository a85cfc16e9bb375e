/** Reads what clients of a schema registry send. */

import * as z from 'zod';
import { RegistryError, refusals } from './errors.ts';
import { REFERENCED_MAX } from './reading-schemas.ts';
import type { SentSchema } from './registering.ts';

const BAD_REQUEST = 400;
/** Metadata and rules are stored as they are sent, and `JSON.stringify` is recursive. */
const BODY_DEPTH_MAX = 100;
/** Parsing takes far longer per value than per character. */
const BODY_VALUES_MAX = 100_000;

const schemaRequest = z.object({
  schema: z.string().min(1),
  schemaType: z.enum(['AVRO', 'JSON', 'PROTOBUF']).nullish(),
  // The length is checked first, because each invalid item makes an issue.
  references: z
    .array(z.unknown())
    .max(REFERENCED_MAX)
    .pipe(z.array(z.object({ name: z.string(), subject: z.string(), version: z.int32() })))
    .nullish(),
  metadata: z.unknown().optional(),
  ruleSet: z.unknown().optional(),
  // 0 and -1 stand for none.
  id: z.int32().nullish(),
  version: z.int32().nullish(),
});

/** The fields of a JSON body. @throws RegistryError */
export function jsonOf(body: Uint8Array): Record<string, unknown> {
  checkStructure(body);
  try {
    const read: unknown = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(body));
    if (typeof read === 'object' && read !== null && !Array.isArray(read))
      return read as Record<string, unknown>;
  } catch (error) {
    throw new RegistryError(BAD_REQUEST, `The body is no JSON: ${(error as Error).message}`);
  }
  throw new RegistryError(BAD_REQUEST, 'The body has to be a JSON object');
}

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

export function schemaOf(body: Uint8Array): SentSchema {
  const { data, error } = schemaRequest.safeParse(jsonOf(body));
  if (!data) {
    const [issue] = error.issues;
    throw refusals.invalidSchema(`${issue?.path.join('.')}: ${issue?.message}`);
  }
  const { schema: text, schemaType, references, metadata, ruleSet, id, version } = data;
  return {
    ...{ type: schemaType ?? 'AVRO', text, references: references ?? [] },
    ...(metadata == null ? {} : { metadata }),
    ...(ruleSet == null ? {} : { ruleSet }),
    ...(id == null || id <= 0 ? {} : { id }),
    ...(version == null || version <= 0 ? {} : { version }),
  };
}

/** The number of a version; undefined for the latest, which is `latest` or -1. */
export function versionOf(text: string): number | undefined {
  if (text === 'latest' || text === '-1') return undefined;
  const version = Number(text);
  if (!/^\d{1,10}$/.test(text) || version < 1 || version > 0x7fff_ffff) throw refusals.invalidVersion(text);
  return version;
}

export const flag = (query: URLSearchParams, name: string): boolean => query.get(name) === 'true';

/** A part of a long list: `offset` and `limit` of the query. */
export function page<T>(list: readonly T[], query: URLSearchParams): readonly T[] {
  const [offset, limit] = [Number(query.get('offset') ?? 0), Number(query.get('limit') ?? -1)];
  return list.slice(offset, limit < 0 ? undefined : offset + limit);
}
