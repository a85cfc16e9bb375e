/** Validates the metadata and rule set of a schema, and merges defaults and overrides into them. */

import * as z from 'zod';
import { spend } from './formats/work-budget.ts';
import type { Schema } from './schema.ts';

/**
 * The value of a metadata property. As in Confluent's registry, integers and booleans become strings, so `2`
 * is stored as `"2"`. Fractions are rejected, because JSON parsing may have changed their digits, as from
 * `1.10` to `1.1`.
 */
const propertyValue = z.union([z.string(), z.int(), z.boolean()]).transform(String);

export const metadataShape = z.looseObject({
  tags: z.record(z.string(), z.array(z.string())).nullish(),
  properties: z.record(z.string(), propertyValue).nullish(),
  sensitive: z.array(z.string()).nullish(),
});

const RULE_LISTS = ['migrationRules', 'domainRules', 'encodingRules'] as const;
const rules = z.array(z.looseObject({ name: z.string().min(1) })).nullish();

export const ruleSetShape = z
  .looseObject({ migrationRules: rules, domainRules: rules, encodingRules: rules })
  .refine((ruleSet) => {
    const names = RULE_LISTS.flatMap((list) => ruleSet[list] ?? []).map(({ name }) => name);
    return new Set(names).size === names.length;
  }, 'two rules have the same name');

export type Metadata = z.output<typeof metadataShape>;
export type RuleSet = z.output<typeof ruleSetShape>;

/** The part of a schema that Confluent calls its data contract. */
export interface Contract {
  readonly metadata?: Metadata | undefined;
  readonly ruleSet?: RuleSet | undefined;
}

export const VERSION_PROPERTY = 'confluent:version';
const RESERVED_PROPERTY = 'confluent:reserved';

const contracts = new WeakMap<Schema, Contract>();

/**
 * Returns the metadata and rule set of a stored schema. Earlier releases accepted any JSON for them, so a
 * malformed value counts as absent.
 */
export function contractOf(schema: Schema): Contract {
  if (schema.metadata === undefined && schema.ruleSet === undefined) return {};
  const contract = contracts.get(schema) ?? {
    metadata: metadataShape.safeParse(schema.metadata).data,
    ruleSet: ruleSetShape.safeParse(schema.ruleSet).data,
  };
  contracts.set(schema, contract);
  return contract;
}

export function propertyOf({ metadata }: Contract, name: string): string | undefined {
  const properties = metadata?.properties ?? {};
  return Object.hasOwn(properties, name) ? properties[name] : undefined;
}

export function withoutVersion(metadata: Metadata | undefined): Metadata | undefined {
  if (!metadata?.properties) return metadata;
  spend(Object.keys(metadata.properties).length);
  const { [VERSION_PROPERTY]: _, ...properties } = metadata.properties;
  return { ...metadata, properties };
}

export function reservedFields(contract: Contract): Set<string> {
  const names = (propertyOf(contract, RESERVED_PROPERTY) ?? '').split(',');
  return new Set(names.map((name) => name.trim()).filter((name) => name !== ''));
}

/** Merges two metadata objects. If both have a tag or property of the same name, `over` takes precedence. */
export function mergeMetadata(base: Metadata | undefined, over: Metadata | undefined): Metadata | undefined {
  if (!base || !over) return base ?? over;
  const merged = { ...base, ...over };
  for (const part of ['tags', 'properties'] as const)
    if (base[part]) Object.assign(merged, { [part]: { ...base[part], ...over[part] } });
  if (base.sensitive) merged.sensitive = [...new Set([...base.sensitive, ...(over.sensitive ?? [])])];
  return merged;
}

/**
 * Merges two rule sets. The rules of `over` run after the rules of `base`, and replace any with the same
 * name.
 */
export function mergeRuleSets(base: RuleSet | undefined, over: RuleSet | undefined): RuleSet | undefined {
  if (!base || !over) return base ?? over;
  const merged = { ...base, ...over };
  const replaced = new Set(RULE_LISTS.flatMap((list) => over[list] ?? []).map(({ name }) => name));
  for (const list of RULE_LISTS) {
    const kept = base[list]?.filter(({ name }) => !replaced.has(name));
    if (kept) merged[list] = [...kept, ...(over[list] ?? [])];
  }
  return merged;
}
