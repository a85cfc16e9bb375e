/** Checks that a service has the permissions that it needs, before a message depends on them. */

import type { Admin } from '../../client/admin/admin.ts';
import type { OdradekClient } from '../../client/index.ts';
import { ensureTopic } from '../../core/client/ensure-topic.ts';
import { hasCode } from '../../core/client/fitted-send.ts';
import { principalIn } from '../../core/client/role-advice.ts';
import { shellWord } from '../../core/platform/text/shell-word.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { queueTopicConfigs, queueTopicNames } from '../../queues/client/names.ts';

/** A permission that a service needs. */
export interface Grant {
  readonly operation: 'read' | 'write';
  readonly resource: 'topic' | 'group';
  readonly name: string;
}

/** Returns the permissions with which a consumer group or a queue reads these topics. */
export const readerGrants = (group: string, topics: readonly string[]): Grant[] => [
  ...topics.map((name): Grant => ({ operation: 'read', resource: 'topic', name })),
  { operation: 'read', resource: 'group', name: group },
];

export const replierGrants = (queue: string): Grant[] => [
  ...readerGrants(queue, [queue]),
  { operation: 'write', resource: 'topic', name: queueTopicNames(queue).replies },
];

/** Creates the topic before the first request would, so that `checkGrants` covers it. */
export async function createReplyTopic(client: OdradekClient, queue: string): Promise<void> {
  try {
    await ensureTopic(
      client,
      queueTopicNames(queue).replies,
      'toWrite',
      queueTopicConfigs(queue, 'replies'),
      1,
    );
  } catch (error) {
    // The first caller creates it then. It may have the permission, and can do so while a node is down.
    if (!hasCode(error, ['TOPIC_AUTHORIZATION_FAILED', 'INVALID_REPLICATION_FACTOR'])) throw error;
  }
}

/** What a service needs, and the role that grants it. */
export interface Needs {
  readonly grants: readonly Grant[];
  readonly group: string;
  readonly topics: readonly string[];
  readonly queues: readonly string[];
  /** Names the principal if no denial does, because the service may describe all that it lacks. */
  readonly username: string | undefined;
}

/**
 * Always contacts the cluster. It reports no operations for a topic or group that does not exist yet, so those need only be describable.
 * @throws KafkaError that names all missing permissions
 */
export async function checkGrants(
  admin: Admin,
  { grants, group, topics, queues, username }: Needs,
): Promise<void> {
  if (grants.length === 0) await admin.describeTopics([]);
  const results = await Promise.all(grants.map((grant) => isAllowed(admin, grant)));
  const missing = grants.filter((_, at) => results[at] !== true);
  if (missing.length === 0) return;
  const principal =
    results.map((result) => result instanceof Error && principalIn(result)).find(Boolean) ||
    (username && shellWord(`User:${username}`));
  const lacks = missing.map(({ operation, resource, name }) => `${operation} on the ${resource} ${name}`);
  const command = [
    `odradek acls grant ${principal || '<principal>'} nest ${shellWord(group)}`,
    ...topics.map((topic) => `--read ${topic}`),
    ...queues.map((queue) => `--queue ${queue}`),
  ];
  throw new KafkaError(
    missing[0]?.resource === 'topic' ? 'TOPIC_AUTHORIZATION_FAILED' : 'GROUP_AUTHORIZATION_FAILED',
    `${principal || 'the service'} is not authorized for ${lacks.join(', ')}; a grant replaces an earlier one, so repeat any --write; unless a deny entry forbids it, run: ${command.join(' ')}`,
  );
}

/** Returns the node's denial if the principal may not even describe the resource. */
async function isAllowed(admin: Admin, { operation, resource, name }: Grant): Promise<boolean | Error> {
  const options = { includeAuthorizedOperations: true };
  try {
    const [found] = await (resource === 'topic'
      ? admin.describeTopics([name], options)
      : admin.describeGroups([name], options));
    return found?.authorizedOperations?.includes(operation) ?? true;
  } catch (error) {
    if (hasCode(error, ['UNKNOWN_TOPIC_OR_PARTITION', 'GROUP_ID_NOT_FOUND'])) return true;
    if (hasCode(error, ['TOPIC_AUTHORIZATION_FAILED', 'GROUP_AUTHORIZATION_FAILED'])) return error as Error;
    throw error;
  }
}
