import type { MetadataImage } from '../../../cluster/metadata/image.ts';
import { ERROR_CODE, KafkaError } from '../../../protocol/errors/errors.ts';
import { ListConfigResources } from '../../../protocol/messages/list-config-resources.ts';
import { isAtLeast } from '../request-context.ts';
import { serves } from '../serves.ts';

/** The codes of config resource types, as in Kafka's ConfigResource.Type. */
export const TOPIC_RESOURCE = 2;
export const BROKER_RESOURCE = 4;
export const BROKER_LOGGER_RESOURCE = 8;
export const CLIENT_METRICS_RESOURCE = 16;
export const GROUP_RESOURCE = 32;

const brokerIds = (image: MetadataImage): string[] => image.sortedBrokers().map(({ id }) => String(id));

/** Lists the resource names of each type. Client metrics subscriptions have no configs. */
const NAMES: ReadonlyMap<number, (image: MetadataImage) => string[]> = new Map([
  [TOPIC_RESOURCE, (image: MetadataImage) => [...image.topicIds.keys()].sort()],
  [BROKER_RESOURCE, brokerIds],
  [BROKER_LOGGER_RESOURCE, brokerIds],
  [CLIENT_METRICS_RESOURCE, () => []],
  [GROUP_RESOURCE, (image: MetadataImage) => [...image.groupConfigs.keys()].sort()],
]);

/** The first version that lists all resource types. Version 0 lists only client metrics subscriptions. */
const ALL_TYPES_SINCE = 1;

/** Lists the resources that have configs: topics, brokers, their loggers, and groups. */
export const listConfigResources = serves(ListConfigResources, (context, { resourceTypes }, from) => {
  const all = isAtLeast(from, ALL_TYPES_SINCE) ? [...NAMES.keys()] : [CLIENT_METRICS_RESOURCE];
  const wanted = resourceTypes.length > 0 ? [...new Set(resourceTypes)] : all;
  const configResources = wanted.flatMap((resourceType) => {
    const namesOf = NAMES.get(resourceType);
    if (!namesOf) throw new KafkaError('UNSUPPORTED_VERSION', `unknown resource type ${resourceType}`);
    return namesOf(context.image()).map((resourceName) => ({ resourceName, resourceType }));
  });
  return { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE, configResources };
});
