import { CLUSTER_NAME, OPERATION, type Operation, type Resource } from '../protocol/access.ts';
import type { RequestContext } from './caller.ts';
import type { BrokerContext } from './context.ts';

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
