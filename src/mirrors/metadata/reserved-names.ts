/** Keeps the clients of a standby from creating a topic that would block a copy. */

import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import { appOfTopic } from '../../core/cluster/metadata/streams-apps.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { SCHEMAS_TOPIC } from '../../core/protocol/topics/internal-topics.ts';
import { isQueue } from '../../queues/metadata/queue-topics.ts';
import { MIRROR_STATE } from '../protocol/messages/mirror.ts';
import { groupKey } from './followed-items.ts';
import { isExcludedBy, selectsName } from './standby-selection.ts';

/** Captures the name of a queue in that of one of its other topics. */
const QUEUE_TOPIC = /^dlq\.(.+?)(?:\.removed)?$|^(.+)\.(?:high|low|delayed|replies|status)$/;

/** Rejects the creation of a topic whose name a standby may need for a copy. @throws KafkaError */
export function checkNotReserved(image: MetadataImage, name: string): void {
  for (const { mirror, items } of image.standbyCuts.values()) {
    const { topicPatterns: patterns, source } = image.mirrors.get(mirror) ?? {};
    if (!patterns || isExcludedBy(patterns, name)) continue;
    const [, dead, queue = dead ?? ''] = QUEUE_TOPIC.exec(name) ?? [];
    const main = isQueue(image, queue) ? image.mirrorTopics.get(image.topicIds.get(queue) ?? '') : undefined;
    const isReserved =
      main?.mirror === mirror
        ? main.state !== MIRROR_STATE.promoted
        : selectsName(patterns, name) || appOfTopic(name, (id) => items.has(groupKey(id))) !== undefined;
    const remedy =
      name === SCHEMAS_TOPIC
        ? `register schemas on the source at ${source}`
        : `create the topic on the source at ${source}, or add it to --exclude-topic`;
    if (isReserved)
      throw new KafkaError(
        'POLICY_VIOLATION',
        `this cluster is a standby, and its mirror ${mirror} selects the name ${name}; ${remedy}`,
      );
  }
}
