/** Handles AlterClientQuotas, which sets and removes client quotas. */

import { KafkaError } from '../../../protocol/errors/errors.ts';
import type {
  AlterClientQuotasRequest,
  AlterClientQuotasResponse,
} from '../../../protocol/messages/alter-client-quotas.ts';
import {
  clientQuotaProblem,
  quotaEntityKey,
  quotaEntityProblem,
  sortedEntity,
} from '../../metadata/client-quotas.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import { type Decision, Draft } from '../draft.ts';
import { attempt, countBy } from '../responses.ts';

type Entry = AlterClientQuotasRequest['entries'][number];

export function alterClientQuotas(
  image: MetadataImage,
  { entries, validateOnly }: AlterClientQuotasRequest,
): Decision<AlterClientQuotasResponse> {
  const draft = new Draft(image);
  const named = countBy(entries.map(({ entity }) => quotaEntityKey(entity)));
  const results = entries.map((entry) => {
    const outcome = attempt(() => {
      if ((named.get(quotaEntityKey(entry.entity)) ?? 0) > 1)
        throw new KafkaError('INVALID_REQUEST', 'the request names an entity twice');
      alterQuotas(draft, entry);
    });
    return { ...outcome, entity: sortedEntity(entry.entity) };
  });
  const response = { throttleTimeMs: 0, entries: results };
  return { draft: validateOnly ? new Draft(image) : draft, reply: () => response };
}

/** Sets and removes the quotas of one entity. @throws KafkaError */
export function alterQuotas(draft: Draft, { entity, ops }: Entry): void {
  const problem =
    quotaEntityProblem(entity) ??
    ops.map(({ key, value, remove }) => clientQuotaProblem(entity, key, remove ? 1 : value)).find(Boolean);
  if (problem) throw new KafkaError('INVALID_REQUEST', problem);
  const before = draft.image.clientQuotas.get(quotaEntityKey(entity))?.values;
  const changed = ops.filter(({ key, value, remove }) => before?.get(key) !== (remove ? undefined : value));
  if (changed.length === 0) return;
  draft.pushAll(
    changed.map(({ key, value, remove }) => ({
      type: 'ClientQuota' as const,
      entity,
      key,
      value: remove ? 0 : value,
      isRemoved: remove,
    })),
  );
  const quotas = changed.map(({ key, value, remove }) => `${key}=${remove ? '' : value}`);
  draft.note({ entity, quotas }, 'Altered the quotas of clients');
}
