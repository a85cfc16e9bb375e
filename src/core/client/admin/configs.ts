/** Describes and alters topic, group and broker configs. */

import { DescribeConfigs } from '../../protocol/messages/describe-configs.ts';
import { IncrementalAlterConfigs } from '../../protocol/messages/incremental-alter-configs.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Attempt } from '../cluster/rpc.ts';
import { configDescription } from './responses.ts';
import { check, only } from './retry.ts';
import type {
  BrokerConfigResource,
  BrokerLoggerResource,
  ConfigDescription,
  GroupConfigResource,
  TopicConfigResource,
} from './types.ts';

export const TOPIC_RESOURCE = 2;
const BROKER_RESOURCE = 4;
const BROKER_LOGGER_RESOURCE = 8;
const GROUP_RESOURCE = 32;
const SET_CONFIG = 0;
const DELETE_CONFIG = 1;

/** Converts numbers and booleans to strings. Other values are left for the request schema to validate. */
export function configText<T>(value: T): Exclude<T, number | boolean> | string {
  const isPlain = typeof value === 'number' || typeof value === 'boolean';
  return isPlain ? String(value) : (value as Exclude<T, number | boolean>);
}

export type ConfigResource =
  TopicConfigResource | BrokerConfigResource | BrokerLoggerResource | GroupConfigResource;

export function resourceOf(of: ConfigResource): { resourceType: number; resourceName: string } {
  if ('topic' in of) return { resourceType: TOPIC_RESOURCE, resourceName: of.topic };
  if ('group' in of) return { resourceType: GROUP_RESOURCE, resourceName: of.group };
  if ('brokerLogger' in of)
    return { resourceType: BROKER_LOGGER_RESOURCE, resourceName: String(of.brokerLogger) };
  // The empty name selects the cluster-wide defaults.
  return { resourceType: BROKER_RESOURCE, resourceName: of.broker === 'all' ? '' : String(of.broker) };
}

/** Sets configs of a topic, a group, a broker or all brokers, without retrying. `null` resets a config. */
export async function alterConfigs(
  cluster: Cluster,
  of: string | ConfigResource,
  configs: Readonly<Record<string, string | number | boolean | null>>,
  attempt: Attempt,
  validateOnly = false,
): Promise<void> {
  const operations = Object.entries(configs).map(([name, value]) => ({
    name,
    configOperation: value === null ? DELETE_CONFIG : SET_CONFIG,
    value: configText(value),
  }));
  const resource = { ...resourceOf(typeof of === 'string' ? { topic: of } : of), configs: operations };
  const request = { resources: [resource], validateOnly };
  const response = await (resource.resourceType === BROKER_LOGGER_RESOURCE
    ? cluster.send(Number(resource.resourceName), IncrementalAlterConfigs, request, attempt)
    : cluster.sendAny(IncrementalAlterConfigs, request, attempt));
  check(only(response.responses));
}

/**
 * Describes configs, without retrying. A request for one broker's configs or loggers must go to that broker. Any broker
 * can describe topics, groups and cluster-wide defaults.
 */
export async function describeConfigs(
  cluster: Cluster,
  of: ConfigResource,
  includeDocumentation = true,
): Promise<ConfigDescription[]> {
  const resource = { ...resourceOf(of), configurationKeys: null };
  const request = { resources: [resource], includeSynonyms: false, includeDocumentation };
  const { broker, brokerLogger: node = broker } = of as Partial<BrokerConfigResource & BrokerLoggerResource>;
  const response = await (node === undefined || node === 'all'
    ? cluster.sendHedged(DescribeConfigs, request)
    : cluster.send(node, DescribeConfigs, request));
  const result = only(response.results);
  check(result);
  return result.configs.map(configDescription);
}
