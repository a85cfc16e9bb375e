/** The config of a subject, of a context, or of the whole registry. */

import * as z from 'zod';
import { metadataShape, ruleSetShape } from './metadata.ts';

/** The config fields that the registry acts on. Other fields are stored and returned as they were sent. */
export const CONFIG_FIELDS = {
  compatibilityLevel: z.string(),
  /** The metadata property whose value divides the versions into groups. Only versions of one group are compared. */
  compatibilityGroup: z.string(),
  /** The subject that this subject is an alias for. */
  alias: z.string(),
  normalize: z.boolean(),
  validateFields: z.boolean(),
  validateNewSchemas: z.boolean(),
  defaultMetadata: metadataShape,
  overrideMetadata: metadataShape,
  defaultRuleSet: ruleSetShape,
  overrideRuleSet: ruleSetShape,
};

export type SubjectConfig = {
  readonly [Name in keyof typeof CONFIG_FIELDS]?: z.output<(typeof CONFIG_FIELDS)[Name]>;
};

const SHAPES: ReadonlyMap<string, z.ZodType> = new Map(Object.entries(CONFIG_FIELDS));

/**
 * Reads a stored config. Malformed fields, which earlier releases accepted, count as absent, and so does the `subject`
 * that Confluent's registry repeats in the value.
 */
export function storedConfig(value: object): SubjectConfig {
  const fields = Object.entries(value)
    .filter(([name]) => name !== 'subject')
    .map(([name, field]) => [name, SHAPES.has(name) ? SHAPES.get(name)?.safeParse(field).data : field]);
  return Object.fromEntries(fields.filter(([, field]) => field != null));
}
