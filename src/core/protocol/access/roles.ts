/** The stored form of a role, and the permissions of the roles that no ACL entries can express. */

import { jobTargetsOf, queueTopicNames } from '../topics/queue-names.ts';
import { CLUSTER_NAME, NODE_TRANSACTION_PREFIX, type Operation, type Resource, WILDCARD } from './access.ts';

export interface StoredGrant {
  readonly role: string;
  /** The queue, topic, application or connector. */
  readonly name: string;
  /** The options as a query string. */
  readonly options: string;
}

/**
 * The *marker* of a role is a deny entry on a transactional id with this prefix, which no client can use. Clusters below
 * the feature level of roles store markers. Roles still travel as markers wherever the receiver may be that old.
 */
const MARKER_PREFIX = `${NODE_TRANSACTION_PREFIX}role:`;

export const markerNameOf = ({ role, name, options }: StoredGrant): string =>
  MARKER_PREFIX + new URLSearchParams([[role, name]]) + (options && `&${options}`);

/** Reverses `markerNameOf`. Returns undefined for any other name. */
export function parseMarkerName(text: string): StoredGrant | undefined {
  if (!text.startsWith(MARKER_PREFIX)) return undefined;
  const [first, ...options] = text.slice(MARKER_PREFIX.length).split('&');
  const [[role, name] = ['', '']] = new URLSearchParams(first);
  const grant = { role, name, options: options.join('&') };
  return markerNameOf(grant) === text ? grant : undefined;
}

export interface CallPermission {
  readonly operation: Operation;
  readonly resource: Resource;
  readonly name: string;
}

const ALTER_CLUSTER: CallPermission = { operation: 'alter', resource: 'cluster', name: CLUSTER_NAME };

const onTopics = (operations: readonly Operation[], names: readonly string[]): CallPermission[] =>
  names.flatMap((name) => operations.map((operation) => ({ operation, resource: 'topic', name })));

/** Returns the permissions that count only in the calls of the role's action (`security/role-permissions.ts`). */
export function callPermissionsOf({ role, name, options }: StoredGrant): CallPermission[] {
  switch (role) {
    case 'adder':
      return [name, ...new URLSearchParams(options).getAll('queue')].flatMap((queue) => [
        ...onTopics(['write', 'create'], jobTargetsOf(queue)),
        ...onTopics(['write', 'create', 'read', 'alterConfigs'], [queueTopicNames(queue).status]),
      ]);
    case 'backup':
    case 'standby-target':
      return [ALTER_CLUSTER, ...onTopics(['read'], [WILDCARD])];
    case 'standby-source':
      return [ALTER_CLUSTER];
    default:
      return [];
  }
}
