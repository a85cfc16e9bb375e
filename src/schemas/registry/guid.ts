/**
 * The GUID of a schema is the MD5 of its parts, hashed in the same order as in Confluent's registry. It is
 * therefore the same in every registry, and records that carry a GUID stay readable after a migration.
 */

import { md5Of } from '../../core/platform/crypto/digests.ts';
import { writeInt32 } from '../../core/protocol/bytes/bytes.ts';
import { guidFromBytes } from '../../core/protocol/bytes/uuid.ts';
import { spend } from './formats/work-budget.ts';
import type { Schema } from './schema.ts';

/** A marker byte in the hash input. It precedes the metadata and the rule set, and follows a disabled rule. */
const MARK = '\x01';

export function guidOf({ text, references, metadata, ruleSet }: Omit<Schema, 'type'>): string {
  let parts: (string | Uint8Array)[] = [text];
  for (const { name, subject, version } of references) parts.push(name, subject, int32(version));
  if (metadata != null) {
    const { tags, properties, sensitive } = Object(metadata);
    parts = parts.concat(MARK, ofMap(tags), ofMap(properties), texts(sensitive));
  }
  if (ruleSet != null) {
    const { migrationRules, domainRules, encodingRules, enableAt } = Object(ruleSet);
    const rules = [migrationRules, domainRules, encodingRules].flat();
    spend(100 * rules.length);
    parts = parts.concat(MARK, rules.flatMap(ofRule), texts(enableAt));
  }
  spend(10 * parts.length);
  return guidFromBytes(md5Of(parts));
}

function ofRule(rule: unknown): string[] {
  const { name, doc, kind, mode, type, tags, params, expr, onSuccess, onFailure, disabled } = Object(rule);
  const before = [name, doc, kind, mode, type, tags].flatMap(texts);
  const after = [expr, onSuccess, onFailure].flatMap(texts);
  return [...before, ...ofMap(params), ...after, ...(disabled === true ? [MARK] : [])];
}

/**
 * Returns the strings in `part` in sorted order, so that a schema's GUID does not depend on the order of a
 * set's elements.
 */
const texts = (part: unknown): string[] =>
  [part]
    .flat()
    .filter((each) => typeof each === 'string')
    .sort();

const ofMap = (map: unknown): string[] =>
  Object.entries(typeof map === 'object' && !Array.isArray(map) ? (map ?? {}) : {})
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([key, value]) => [key, ...texts(value)]);

function int32(value: number): Uint8Array {
  const bytes = new Uint8Array(4);
  writeInt32(bytes, 0, value);
  return bytes;
}
