/** Gives the planner its view of the metadata. */

import {
  type ClusterState,
  type DiskReport,
  isHiddenTopic,
  placementOf,
} from '../../../protocol/scaling/cluster-state.ts';
import { ALL_BROKERS, brokerConfigIn, DEFAULT_FACTOR, isCordoned } from '../../metadata/broker-configs.ts';
import { type MetadataImage, NO_LEADER, targetReplicasOf } from '../../metadata/image.ts';
import { MIN_INSYNC_REPLICAS } from '../../metadata/topic-config.ts';
import type { ControllerConfig } from '../config.ts';

/** The responses of the brokers that are up, by broker id. */
export type DiskReports = ReadonlyMap<number, DiskReport>;

interface Sources {
  readonly config: ControllerConfig;
  readonly voters: readonly number[];
  readonly reports: DiskReports;
  readonly diskPercentMax: number | null;
}

export function observe(
  image: MetadataImage,
  { config, voters, reports, diskPercentMax }: Sources,
): ClusterState {
  const nodes = image.sortedBrokers().map(({ id, rack, machine, fenced, inControlledShutdown }) => ({
    id,
    rack,
    machine,
    isDown: fenced,
    isCordoned: isCordoned(image, id),
    isDegraded: image.isDegraded(id) || inControlledShutdown,
    isDiskFull: image.broker(id)?.degradation?.cause === 'full-disk',
    report: reports.get(id),
  }));
  const topics = image.sortedTopics();
  const observed = topics.map((topic) => ({
    name: topic.name,
    queue: image.rules.ownerOf(image, topic),
    partitions: topic.partitions.map((each) => ({
      partition: each.partition,
      target: targetReplicasOf(each),
      original: each.reassignment?.original,
      isr: each.isr,
      leader: each.leader === NO_LEADER ? undefined : each.leader,
    })),
  }));
  const { hosts, partitions } = placementOf(nodes, observed, diskPercentMax);
  const factor = Number(
    brokerConfigIn(image, ALL_BROKERS, DEFAULT_FACTOR) ?? config.defaultReplicationFactor,
  );
  const minIsr = image.topicDefaults.get(MIN_INSYNC_REPLICAS) ?? config.defaultMinInsyncReplicas;
  return {
    // The controller knows every topic, so any other log is that of a deleted one.
    hosts: hosts.map((host) => ({ ...host, unknownTopics: [] })),
    partitions,
    voters: voters.toSorted((a, b) => a - b),
    minIsrs: new Map(
      topics
        .filter(({ name }) => !isHiddenTopic(name))
        .map((each) => [each.name, each.config.minInsyncReplicas]),
    ),
    defaults: [{ factor, minIsr: minIsr === undefined ? undefined : Number(minIsr) }],
  };
}
