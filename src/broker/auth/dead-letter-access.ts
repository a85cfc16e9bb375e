/**
 * Brokers copy a share group's failed records to its dead-letter topic without ACL checks. The principal that
 * names that topic must therefore be allowed to make the copy itself.
 */

import { DEAD_LETTER_TOPIC_CONFIG } from '../../metadata/group-config.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import { KafkaError } from '../../protocol/errors.ts';
import type { AlterConfigsRequest } from '../../protocol/messages/alter-configs.ts';
import { GROUP_RESOURCE } from '../apis/list-config-resources.ts';
import type { Action } from '../logging/audit.ts';
import type { ServedApi } from '../serves.ts';

/** Wraps AlterConfigs or IncrementalAlterConfigs. A missing permission rejects the whole request. */
export function authorizingDeadLetters(served: ServedApi): ServedApi {
  const handler: ServedApi['handler'] = (context, request, from) => {
    for (const action of actionsOf(context.image(), request as AlterConfigsRequest)) {
      if (context.access.may(from, action.operation, 'topic', action.resource)) continue;
      context.audit.denied(served.api.name, from, [action]);
      throw new KafkaError(
        'TOPIC_AUTHORIZATION_FAILED',
        `setting ${DEAD_LETTER_TOPIC_CONFIG} requires the WRITE permission on that topic, and READ on the topics of the group`,
      );
    }
    return served.handler(context, request, from);
  };
  return { ...served, handler };
}

/** Yields the permissions that the dead-letter topics in a request require. */
function* actionsOf(image: MetadataImage, { resources }: AlterConfigsRequest): Generator<Action> {
  const groupIds = new Set<string>();
  for (const { resourceType, resourceName, configs } of resources) {
    for (const { name, value } of configs) {
      if (resourceType !== GROUP_RESOURCE || name !== DEAD_LETTER_TOPIC_CONFIG || !value) continue;
      groupIds.add(resourceName);
      yield { operation: 'write', resourceType: 'topic', resource: value };
    }
  }
  for (const groupId of groupIds)
    for (const topicId of image.shareStates.get(groupId)?.keys() ?? [])
      yield { operation: 'read', resourceType: 'topic', resource: image.topics.get(topicId)?.name ?? '' };
}
