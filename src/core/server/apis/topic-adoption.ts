/**
 * With `createTopicsOnUse`, a reader that starts before a queue creates the queue's topics as plain ones. The queue
 * adopts such a topic when it asks to create it. The topic keeps its id, so that its readers continue.
 */

import type { TopicImage } from '../../cluster/metadata/image.ts';
import { persistentMap } from '../../cluster/metadata/persistent-map.ts';
import {
  canonicalTopicConfig,
  topicConfigOf,
  topicConfigProblem,
} from '../../cluster/metadata/topic-config.ts';
import type { NewTopic } from './auto-creation.ts';
import type { BrokerContext } from './context.ts';

/**
 * Adds the id of the topic that a new topic adopts, if there is one. The field is not part of the protocol, so no
 * client can set it, and it takes effect only on the controller's node.
 */
export function withAdoptedId(
  context: BrokerContext,
  wanted: NewTopic,
): NewTopic & { readonly adoptedId?: string } {
  const image = context.image();
  const existing = image.topicByName(wanted.name);
  if (!existing || !isUnused(context, existing)) return wanted;
  if (wanted.configs.some(({ name, value }) => topicConfigProblem(name, value))) return wanted;
  const configs = persistentMap<string, string>(
    wanted.configs.map(({ name, value }) => [name, canonicalTopicConfig(name, value ?? '')]),
  );
  const queue = image.rules.ownerOf(image, { ...existing, configs, config: topicConfigOf(configs) });
  return queue === undefined ? wanted : { ...wanted, adoptedId: existing.id };
}

/** True if a topic has only the configs of every new topic, and this node can see that it has never had a record. */
function isUnused(
  { nodeId, replicas, image }: BrokerContext,
  { id, configs, partitions, isMirrored }: TopicImage,
): boolean {
  // The controller sets these values on some new topics if the cluster has another default.
  const isProtective = (name: string) =>
    image().topicDefaults.has(name) &&
    /^(cleanup\.policy=delete|unclean\..*=false)$/.test(`${name}=${configs.get(name)}`);
  return (
    !isMirrored &&
    [...configs.keys()].every((name) => name === 'min.insync.replicas' || isProtective(name)) &&
    partitions.every(
      ({ isr }, index) => isr.includes(nodeId) && replicas.partition(id, index)?.log?.logEndOffset === 0,
    )
  );
}
