/** What the user may do. The page offers nothing else. */
import type { Operation } from '../protocol/access.ts';
import { Feed } from './feed.ts';
import { nodes } from './feeds.ts';
import { admin } from './session.ts';

/** A resource as the cluster describes it to its user. */
interface Described {
  readonly authorizedOperations?: readonly Operation[] | undefined;
}

/** False until the cluster has answered. Where a node of an older release does not say, it will refuse by itself. */
export const allows = (described: Described | undefined, operation: Operation): boolean =>
  described !== undefined && (described.authorizedOperations?.includes(operation) ?? true);

/** Returns whether the user may do that with the cluster. */
export const may = (operation: Operation): boolean => allows(nodes.value.value, operation);

/**
 * What the user may do with some topic or other, since rights to create or write may be for certain names alone. A node
 * has to judge every topic for that, so it is asked rarely, and not at all for users with these rights to the cluster.
 */
export const onSomeTopic = new Feed(async (): Promise<ReadonlySet<Operation>> => {
  const cluster =
    nodes.value.peek() ?? (await admin().describeCluster({ includeAuthorizedOperations: true }));
  if (allows(cluster, 'create') && allows(cluster, 'idempotentWrite')) return new Set();
  const topics = await admin().describeTopics(null, { includeAuthorizedOperations: true });
  return new Set(topics.flatMap(({ authorizedOperations }) => authorizedOperations ?? []));
}, 30_000);

/** These ask `onSomeTopic`, which the page has to keep fresh. */
export const mayCreateTopics = (): boolean =>
  may('create') || onSomeTopic.value.value?.has('create') === true;
export const mayWriteToSomeTopic = (): boolean =>
  may('idempotentWrite') || onSomeTopic.value.value?.has('write') === true;
