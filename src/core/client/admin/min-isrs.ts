/** Reads `min.insync.replicas` of many topics in few requests. */

import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import { DescribeConfigs } from '../../protocol/messages/describe-configs.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { AdminCalls } from './calls.ts';
import { TOPIC_RESOURCE } from './configs.ts';
import { check } from './retry.ts';

const TOPICS_PER_REQUEST = 500;

/** Returns the `min.insync.replicas` of those topics that still exist. @throws KafkaError if one cannot be read */
export async function fetchMinIsrs(
  cluster: Cluster,
  topics: readonly string[],
): Promise<Map<string, number>> {
  const found = new Map<string, number>();
  for (let at = 0; at < topics.length; at += TOPICS_PER_REQUEST) {
    const resources = topics.slice(at, at + TOPICS_PER_REQUEST).map((resourceName) => ({
      resourceType: TOPIC_RESOURCE,
      resourceName,
      configurationKeys: ['min.insync.replicas'],
    }));
    const request = { resources, includeSynonyms: false, includeDocumentation: false };
    const { results } = await new AdminCalls(cluster, {}).retry(() =>
      cluster.sendHedged(DescribeConfigs, request),
    );
    for (const { resourceName, configs, errorCode, errorMessage } of results) {
      if (errorCode === ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION) continue;
      check({
        errorCode,
        errorMessage: `cannot read the configs of topic ${resourceName}${errorMessage ? `: ${errorMessage}` : ''}`,
      });
      if (configs[0]) found.set(resourceName, Number(configs[0].value));
    }
  }
  return found;
}
