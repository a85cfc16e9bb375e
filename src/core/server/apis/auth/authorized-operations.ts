import { CLUSTER_NAME, OPERATION, type Operation, type Resource } from '../../../protocol/access/access.ts';
import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import type { BrokerContext } from '../context.ts';
import type { RequestContext } from '../request-context.ts';

/** The operations that apply to each resource type. */
const OPERATIONS: Readonly<Record<Exclude<Resource, 'transactionalId'>, readonly Operation[]>> = {
  topic: ['read', 'write', 'create', 'delete', 'alter', 'describe', 'describeConfigs', 'alterConfigs'],
  group: ['read', 'delete', 'describe', 'describeConfigs', 'alterConfigs'],
  cluster: [
    ...(['create', 'alter', 'describe', 'clusterAction', 'describeConfigs', 'alterConfigs'] as const),
    'idempotentWrite',
  ],
};

/** Returns the caller's authorized operations as a bit field indexed by Kafka's operation codes (KIP-430). */
export function authorizedOperations(
  context: BrokerContext,
  from: RequestContext,
  resource: keyof typeof OPERATIONS,
  name: string = CLUSTER_NAME,
): number {
  return OPERATIONS[resource]
    .filter((operation) => context.access.may(from, operation, resource, name))
    .reduce((bits, operation) => bits | (1 << OPERATION[operation]), 0);
}

/** Adds the caller's authorized operations to each successfully described group. */
export const withOperations = <Group extends { readonly errorCode: number; readonly groupId: string }>(
  groups: readonly Group[],
  context: BrokerContext,
  from: RequestContext,
): Group[] =>
  groups.map((group) =>
    group.errorCode === ERROR_CODE.NONE
      ? { ...group, authorizedOperations: authorizedOperations(context, from, 'group', group.groupId) }
      : group,
  );
