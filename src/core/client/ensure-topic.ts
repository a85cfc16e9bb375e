/** Creates a topic that an integration or a connector needs. */

import type { Purpose } from '../protocol/access/denials.ts';
import { KafkaError } from '../protocol/errors/errors.ts';
import type { CoreAdmin } from './admin/core-admin.ts';
import type { NewTopic } from './admin/types.ts';
import type { Producer } from './producer/producer.ts';

/** Looks before it creates, so that a principal whose topics exist needs no permission to create them. */
export async function ensureTopic(
  client: { admin(): CoreAdmin },
  name: string,
  purpose: Purpose,
  configs: NewTopic['configs'] = {},
  partitions?: number,
): Promise<void> {
  const admin = client.admin();
  try {
    await admin.describeTopics([name], { purpose });
  } catch (error) {
    if (!(error instanceof KafkaError && error.code === 'UNKNOWN_TOPIC_OR_PARTITION')) throw error;
    await admin.createTopic({
      name,
      configs,
      ...(partitions && { partitions }),
      ifNotExists: true,
      allowsOffline: true,
    });
  }
}

/**
 * Calls `create` when a write finds that its topic was deleted, and would otherwise wait until it times out. If that
 * fails, the write reports the missing topic.
 */
export function onMissingTopic(
  producer: Pick<Producer, 'on'>,
  create: (topic: string) => Promise<void>,
): void {
  const creating = new Set<string>();
  const listener = ({ topic, error }: { readonly topic?: string; readonly error: Error }) => {
    if (
      !topic ||
      creating.has(topic) ||
      !(error instanceof KafkaError && error.code.startsWith('UNKNOWN_TOPIC'))
    )
      return;
    creating.add(topic);
    const done = () => creating.delete(topic);
    create(topic).then(done, done);
  };
  producer.on('retry', listener);
  producer.on('waiting', listener);
}
