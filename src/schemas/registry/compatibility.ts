/** Compatibility levels, which determine the checks that a new version of a subject must pass. */

import type { SchemaType } from './formats/format.ts';
import { formatOf } from './formats/index.ts';
import { INCOMPATIBILITIES_MAX } from './formats/work-budget.ts';

export const LEVELS = [
  'NONE',
  'BACKWARD',
  'BACKWARD_TRANSITIVE',
  'FORWARD',
  'FORWARD_TRANSITIVE',
  'FULL',
  'FULL_TRANSITIVE',
] as const;
export type Level = (typeof LEVELS)[number];
export const DEFAULT_LEVEL: Level = 'BACKWARD';

export const isLevel = (text: string): text is Level => (LEVELS as readonly string[]).includes(text);

/** A schema as returned by the `parse` method of its format. */
export interface ParsedSchema {
  readonly type: SchemaType;
  readonly parsed: unknown;
}

export interface EarlierSchema extends ParsedSchema {
  readonly version: number;
}

/** Lists the incompatibilities between `next` and the earlier versions, which must be sorted oldest first. */
export function findIncompatibilities(
  next: ParsedSchema,
  earlier: readonly EarlierSchema[],
  level: Level,
): string[] {
  const compared = level.endsWith('_TRANSITIVE') ? earlier : earlier.slice(-1);
  const [direction] = level.split('_');
  if (direction === 'NONE') return [];
  const incompatibilities: string[] = [];
  for (const old of compared.toReversed())
    if (incompatibilities.length < INCOMPATIBILITIES_MAX)
      incompatibilities.push(...between(next, old, direction));
  return incompatibilities;
}

function between(next: ParsedSchema, old: EarlierSchema, direction: string | undefined): string[] {
  if (old.type !== next.type)
    return [`version ${old.version} is written in ${old.type}, and the new schema in ${next.type}`];
  const format = formatOf(next.type);
  const { parsed } = old;
  const backward =
    direction === 'FORWARD'
      ? []
      : format
          .incompatibilities(next.parsed, parsed)
          .map((why) => `the new schema cannot read data of version ${old.version}: ${why}`);
  const forward =
    direction === 'BACKWARD'
      ? []
      : format
          .incompatibilities(parsed, next.parsed)
          .map((why) => `version ${old.version} cannot read data of the new schema: ${why}`);
  return [...backward, ...forward];
}
