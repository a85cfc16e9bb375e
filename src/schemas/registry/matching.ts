/**
 * Finds the existing version of a subject that matches a submitted schema, usually by GUID. A schema also
 * matches if another registry stored it with different formatting, or if the client inlined its references.
 */

import { md5Of } from '../../core/platform/crypto/digests.ts';
import { guidFromBytes } from '../../core/protocol/bytes/uuid.ts';
import type { ParsedSchema } from './compatibility.ts';
import { RegistryError } from './errors.ts';
import { InvalidSchema } from './formats/format.ts';
import { formatOf } from './formats/index.ts';
import { spend, spendOnText, withSpareBudget } from './formats/work-budget.ts';
import { guidOf } from './guid.ts';
import { type Contract, contractOf, propertyOf, VERSION_PROPERTY, withoutVersion } from './metadata.ts';
import { parse } from './reading-schemas.ts';
import { isSame, type RegisteredSchema, type Schema } from './schema.ts';
import type { RegistryState } from './state.ts';

export interface SchemaQuery {
  readonly subject: string;
  /** The schema, with its text in the form in which it would be stored. */
  readonly schema: Schema & Contract;
  readonly parsed: ParsedSchema;
  /** If true, a stored schema also matches when the two schemas are equal after normalization. */
  readonly isLoose: boolean;
}

/** Returns the newest candidate that matches the schema. */
export function findVersion(
  state: RegistryState,
  query: SchemaQuery,
  candidates: readonly RegisteredSchema[],
): RegisteredSchema | undefined {
  const { subject, schema, parsed, isLoose } = query;
  const identity = { type: schema.type, guid: guidOf(schema) };
  const exact = candidates.findLast((each) => isSame(each, identity));
  if (exact || candidates.length === 0) return exact;
  // Use a separate work budget, so that searching a subject with many versions cannot make the registration
  // exceed `registry.workMax`.
  return withSpareBudget(() => {
    const version = propertyOf(schema, VERSION_PROPERTY);
    const contract = contractDigest(schema);
    const references = referencesKey(state, subject, schema);
    const { canonical, normalized } = fingerprints(parsed);
    return candidates.findLast((each) => {
      spend(1);
      if (each.type !== schema.type || contractDigest(contractOf(each)) !== contract) return false;
      const itsVersion = propertyOf(contractOf(each), VERSION_PROPERTY) ?? String(each.version);
      if (version !== undefined && version !== itsVersion) return false;
      if (references !== '' && references !== referencesKey(state, subject, each)) return false;
      const stored = storedFingerprints(state, each);
      if (isLoose) return stored?.normalized === normalized;
      // Also compare the stored text with the normalized form of the submitted schema. The stored version may
      // have been migrated from a registry that sorts the attributes of every schema.
      return stored?.canonical === canonical || stored?.canonical === normalized;
    });
  });
}

function contractDigest({ metadata, ruleSet }: Contract): string {
  if (!metadata && !ruleSet) return NO_CONTRACT;
  return guidOf({
    text: '',
    references: [],
    metadata: withoutVersion(metadata) ?? {},
    ruleSet: ruleSet ?? {},
  });
}

const NO_CONTRACT = guidOf({ text: '', references: [], metadata: {}, ruleSet: {} });

/**
 * Returns a key that is equal for reference lists that resolve to the same versions. Empty if there are no
 * references.
 */
function referencesKey(state: RegistryState, subject: string, { references }: Schema): string {
  const targets = references.map((reference) => {
    const target = state.referenceTarget(subject, reference);
    return spendOnText(JSON.stringify([reference.name, target?.subject, target?.version]));
  });
  spend(10 * targets.length);
  return targets.sort().join();
}

interface Fingerprints {
  readonly canonical: string;
  readonly normalized: string;
}

function fingerprints({ type, parsed }: ParsedSchema): Fingerprints {
  const format = formatOf(type);
  const digest = (text: string): string => guidFromBytes(md5Of([spendOnText(text)]));
  if (!format.resolved)
    return { canonical: digest(format.canonical(parsed)), normalized: digest(format.normalized(parsed)) };
  const resolved = digest(format.resolved(parsed));
  return { canonical: resolved, normalized: resolved };
}

/**
 * Caches the hashes of each stored version, so that the version is parsed only once however often its subject
 * is searched.
 */
const cache = new WeakMap<RegisteredSchema, Fingerprints>();

function storedFingerprints(state: RegistryState, stored: RegisteredSchema): Fingerprints | undefined {
  try {
    const found = cache.get(stored) ?? fingerprints(parse(state, stored.subject, stored, 'stored'));
    cache.set(stored, found);
    return found;
  } catch (error) {
    // A `_schemas` topic copied from another registry can hold a schema that does not parse here, or whose
    // references are missing.
    if (error instanceof InvalidSchema || error instanceof RegistryError) return undefined;
    throw error;
  }
}
