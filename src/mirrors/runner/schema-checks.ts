/** Compares the schema ids in copied records with the registries. Pure: no I/O. */

import { addTo } from '../../core/client/grouping.ts';
import { contextOf, DEFAULT_CONTEXT } from '../../schemas/registry/schema.ts';
import type { SchemaVersion } from '../../schemas/serdes/registry-client.ts';
import type { SchemaId } from '../../schemas/serdes/wire-format.ts';
import type { SchemaUse } from './record-schemas.ts';
import { compareSchemas, listOf, topicOf } from './schemas.ts';

export interface Registries {
  readonly source: readonly SchemaVersion[];
  readonly target: readonly SchemaVersion[];
  /** True if the operator has named the source's registry, so that an id which it lacks is probably none. */
  readonly isSourceKnown: boolean;
  /** Accepts an id without its original if the target has it under the subject of the topic. */
  readonly trustsSubjects: boolean;
}

export interface UseFindings {
  /** The records that the target's registry would decode wrongly, or not at all. */
  readonly wrong: string[];
  readonly doubts: string[];
}

export function checkUses(
  uses: readonly SchemaUse[],
  { source, target, isSourceKnown, trustsSubjects }: Registries,
): UseFindings {
  const [originals, own] = [lookupIn(source), lookupIn(target)];
  const { missing, conflicting } = compareSchemas(source, target);
  const uncopied = new Set([...missing, ...conflicting]);
  const verdictOf = ({ topic, isDoubtful }: SchemaUse, id: SchemaId): keyof UseFindings | undefined => {
    const [original, copy] = [originals(topic, id), own(topic, id)];
    // A GUID is a hash of the schema.
    if (typeof id === 'string') {
      if (copy) return undefined;
      return isSourceKnown && !original ? 'doubts' : 'wrong';
    }
    if (original && !uncopied.has(original)) return undefined;
    if (original) return isDoubtful && topicOf(original) !== topic ? 'doubts' : 'wrong';
    if (isSourceKnown) return isDoubtful ? undefined : 'doubts';
    // Without the original, only the subject suggests that the target means the same schema.
    if (copy && topicOf(copy) === topic) return trustsSubjects ? undefined : 'doubts';
    return isDoubtful || (copy && topicOf(copy) === undefined) ? 'doubts' : 'wrong';
  };
  const textsOf = (verdict: keyof UseFindings): string[] =>
    uses.flatMap((use) => {
      const ids = use.ids.filter((id) => verdictOf(use, id) === verdict).map(String);
      return ids.length > 0 ? `${listOf(ids.sort())} in the ${use.part} of ${use.topic}` : [];
    });
  return { wrong: textsOf('wrong'), doubts: textsOf('doubts') };
}

/** Returns a function that finds the version which a consumer of a topic gets for an id. */
function lookupIn(
  versions: readonly SchemaVersion[],
): (topic: string, id: SchemaId) => SchemaVersion | undefined {
  const byId = new Map<SchemaId | undefined, SchemaVersion[]>();
  for (const each of versions) for (const id of [each.id, each.guid]) addTo(byId, id, each);
  return (topic, id) => {
    const all = byId.get(id) ?? [];
    return (
      all.find((each) => topicOf(each) === topic) ??
      all.find(({ subject }) => contextOf(subject) === DEFAULT_CONTEXT) ??
      all[0]
    );
  };
}
