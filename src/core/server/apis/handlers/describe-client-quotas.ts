import {
  type QuotaEntityPart,
  quotaEntityProblem,
  sortedEntity,
} from '../../../cluster/metadata/client-quotas.ts';
import { inOrder } from '../../../cluster/metadata/in-order.ts';
import { ERROR_CODE, KafkaError } from '../../../protocol/errors/errors.ts';
import {
  DescribeClientQuotas,
  type DescribeClientQuotasRequest,
} from '../../../protocol/messages/describe-client-quotas.ts';
import { serves } from '../serves.ts';

type Component = DescribeClientQuotasRequest['components'][number];

/** The match types of a quota filter, as in Kafka's ClientQuotaFilterComponent. */
const MATCH = { exact: 0, default: 1, any: 2 } as const;

/** Describes the client quotas in this broker's metadata image. */
export const describeClientQuotas = serves(DescribeClientQuotas, (context, { components, strict }) => {
  if (components.length > 0) check(components);
  const entries = inOrder(context.image().clientQuotas)
    .filter(([, { entity }]) => {
      const isNamed = components.every((component) => entity.some((part) => matches(component, part)));
      return isNamed && (!strict || entity.length === components.length);
    })
    .map(([, { entity, values }]) => ({
      entity: sortedEntity(entity),
      values: inOrder(values).map(([key, value]) => ({ key, value })),
    }));
  return { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE, errorMessage: null, entries };
});

function check(components: readonly Component[]): void {
  // Only the types are checked: a name that no entity can have matches nothing.
  const entity = components.map(({ entityType }) => ({ entityType, entityName: null }));
  const problem = quotaEntityProblem(entity);
  if (problem) throw new KafkaError('INVALID_REQUEST', problem);
  const wrong = components.find(({ matchType }) => !Object.values<number>(MATCH).includes(matchType));
  if (wrong)
    throw new KafkaError(
      'INVALID_REQUEST',
      `unknown match type ${wrong.matchType}; use 0 (exact), 1 (default) or 2 (any)`,
    );
}

function matches({ entityType, matchType, match }: Component, part: QuotaEntityPart): boolean {
  if (part.entityType !== entityType) return false;
  if (matchType === MATCH.any) return true;
  return part.entityName === (matchType === MATCH.exact ? match : null);
}
