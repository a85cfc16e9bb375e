/** Checks the user's permissions, so that the console offers only authorized actions. */
import type { Operation } from '../core/protocol/access/access.ts';
import { Feed } from './feed.ts';
import { nodes } from './feeds.ts';
import { admin } from './session.ts';

/** A topic, group or cluster description that includes the user's authorized operations. */
interface Described {
  readonly authorizedOperations?: readonly Operation[] | undefined;
}

/**
 * Returns whether the user may perform `operation` on the described resource, and false until the description
 * has loaded. Older nodes do not report authorized operations, so the result is then true and enforcement is
 * left to the node.
 */
export const allows = (described: Described | undefined, operation: Operation): boolean =>
  described !== undefined && (described.authorizedOperations?.includes(operation) ?? true);

/** Returns whether the user may perform an operation on the cluster. */
export const may = (operation: Operation): boolean => allows(nodes.value.value, operation);

/**
 * Polls the operations that the user may perform on at least one topic. The broker must check the ACLs of
 * every topic for this request, so it is sent rarely, and not at all for users with cluster-wide create and
 * write permissions.
 */
export const onSomeTopic = new Feed(async (): Promise<ReadonlySet<Operation>> => {
  const cluster =
    nodes.value.peek() ?? (await admin().describeCluster({ includeAuthorizedOperations: true }));
  if (allows(cluster, 'create') && allows(cluster, 'idempotentWrite')) return new Set();
  const topics = await admin().describeTopics(null, { includeAuthorizedOperations: true });
  return new Set(topics.flatMap(({ authorizedOperations }) => authorizedOperations ?? []));
}, 30_000);

/**
 * Returns whether the user may create topics. A component that calls this function or `mayWriteToSomeTopic`
 * must keep the permissions loaded with `useFeeds(onSomeTopic)`.
 */
export const mayCreateTopics = (): boolean =>
  may('create') || onSomeTopic.value.value?.has('create') === true;
export const mayWriteToSomeTopic = (): boolean =>
  may('idempotentWrite') || onSomeTopic.value.value?.has('write') === true;
