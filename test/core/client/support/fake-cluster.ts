/**
 * A scripted cluster that implements `NodeLink` in simulated time. Requests on one link start in order, as on
 * a WebSocket, but responses may be reordered. `fault` injects failures per request.
 */

import { SimWorld } from '../../../../chaos/sim/world.ts';
import {
  CLUSTER_DEFAULTS,
  Cluster,
  type ClusterLimits,
} from '../../../../src/core/client/cluster/cluster.ts';
import { NodeDirectory } from '../../../../src/core/client/cluster/node-directory.ts';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import { uuidFrom } from '../../../../src/core/protocol/bytes/uuid.ts';
import { ERROR_CODE, KafkaError } from '../../../../src/core/protocol/errors/errors.ts';
import type { ConsumerGroupHeartbeatRequest } from '../../../../src/core/protocol/messages/consumer-group-heartbeat.ts';
import type { CreatePartitionsRequest } from '../../../../src/core/protocol/messages/create-partitions.ts';
import type { FetchRequest, FetchResponse } from '../../../../src/core/protocol/messages/fetch.ts';
import type { ListOffsetsRequest } from '../../../../src/core/protocol/messages/list-offsets.ts';
import type { MetadataRequest, MetadataResponse } from '../../../../src/core/protocol/messages/metadata.ts';
import type { OffsetCommitRequest } from '../../../../src/core/protocol/messages/offset-commit.ts';
import type { OffsetFetchRequest } from '../../../../src/core/protocol/messages/offset-fetch.ts';
import type { OffsetForLeaderEpochRequest } from '../../../../src/core/protocol/messages/offset-for-leader-epoch.ts';
import type { ProduceRequest, ProduceResponse } from '../../../../src/core/protocol/messages/produce.ts';
import { FakeCoordinator } from './fake-coordinator.ts';
import { FakeLink, type Fault } from './fake-link.ts';
import { FakeLog } from './fake-log.ts';

export interface FakeTopic {
  readonly name: string;
  readonly topicId: string;
  readonly partitions: FakeLog[];
}

const OK: Fault = { kind: 'ok' };

export class FakeCluster {
  readonly world: SimWorld;
  readonly topics = new Map<string, FakeTopic>();
  readonly coordinator: FakeCoordinator;
  readonly down = new Set<number>();
  /** The names of crashed clients, whose requests and responses are dropped. */
  readonly crashed = new Set<string>();
  readonly sent: {
    readonly api: string;
    readonly nodeId: number;
    readonly request: unknown;
    readonly atMs: number;
  }[] = [];
  /** The warnings that clients have logged. */
  readonly warned: string[] = [];
  coordinatorNode = 1;
  /** A broker that has just started does not know all topics yet. */
  knowsTopics = true;
  /** The throttle time reported in CreatePartitions responses. */
  throttleTimeMs = 0;
  /** Chooses the fault to inject for each request. */
  fault: (api: string, nodeId: number, client: string) => Fault = () => OK;
  readonly #nodeIds: readonly number[];
  #links: FakeLink[] = [];
  #nextProducerId = 1000;

  constructor(seed: string | number, nodeCount = 3) {
    this.world = new SimWorld({ seed });
    this.#nodeIds = Array.from({ length: nodeCount }, (_, i) => i + 1);
    this.coordinator = new FakeCoordinator((name) => {
      const topic = this.topics.get(name);
      return (topic?.partitions ?? []).map((_, i) => `${topic?.topicId}:${i}`);
    });
  }

  get nowMs(): number {
    return this.world.nowMs;
  }

  addTopic(name: string, partitionCount: number): FakeTopic {
    const topicId = uuidFrom(this.world.random.bytes(16));
    const partitions = Array.from(
      { length: partitionCount },
      (_, i) => new FakeLog((i % this.#nodeIds.length) + 1),
    );
    const topic = { name, topicId, partitions };
    this.topics.set(name, topic);
    return topic;
  }

  /** A client of this cluster; `bootstrap` names only the first node. */
  connect(limits: Partial<ClusterLimits> = {}, name = 'client'): Cluster {
    const { clock, timers, random } = this.world.node(name).platform;
    const nodes = new NodeDirectory(['ws://node:1', 'ws://node:2'], {
      clock,
      random,
      warnings: silentLogger,
    });
    return new Cluster(
      { ...CLUSTER_DEFAULTS, ...limits },
      {
        nodes,
        openLink: (url) => {
          const link = new FakeLink(this, Number(url.split(':').at(-1)), name);
          this.#links.push(link);
          return {
            close: () => link.close(),
            send: (api, request, options) => {
              const sent = link.send(api, request, options);
              if (api.name === 'Metadata')
                sent.then(
                  (response) => nodes.learn(url, response as MetadataResponse),
                  () => {},
                );
              return sent;
            },
          };
        },
        clock,
        timers,
        realTime: { clock, timers },
        random,
        logger: silentLogger,
        warnings: { ...silentLogger, warn: (_, message) => this.warned.push(message) },
      },
    );
  }

  /** Gives a partition another leader. */
  moveLeader(log: FakeLog, to: number): void {
    if (log.leader === to) return;
    log.leader = to;
    log.leaderEpoch++;
  }

  /** Stops a node and moves its partition leaderships to the next live node. */
  kill(nodeId: number): void {
    this.down.add(nodeId);
    for (const link of this.#links) if (link.nodeId === nodeId) link.breakAll();
    const heir = this.#nodeIds.find((id) => !this.down.has(id));
    for (const { partitions } of this.topics.values()) {
      for (const log of partitions)
        if (log.leader === nodeId && heir !== undefined) this.moveLeader(log, heir);
    }
    if (this.coordinatorNode === nodeId && heir !== undefined) this.coordinatorNode = heir;
  }

  start(nodeId: number): void {
    this.down.delete(nodeId);
  }

  /** Breaks every connection to a node. */
  disconnect(nodeId: number): void {
    for (const link of this.#links) if (link.nodeId === nodeId) link.breakAll();
  }

  handle(nodeId: number, name: string, request: unknown): unknown {
    switch (name) {
      case 'Metadata':
        return this.#metadata(request as MetadataRequest);
      case 'InitProducerId':
        return { throttleTimeMs: 0, errorCode: 0, producerId: this.#nextProducerId++, producerEpoch: 0 };
      case 'Produce':
        return this.#produce(nodeId, request as ProduceRequest);
      case 'Fetch':
        return this.#fetch(nodeId, request as FetchRequest);
      case 'ListOffsets':
        return this.#listOffsets(nodeId, request as ListOffsetsRequest);
      case 'OffsetForLeaderEpoch':
        return this.#epochEnds(nodeId, request as OffsetForLeaderEpochRequest);
      case 'FindCoordinator':
        return this.#findCoordinator(request as { coordinatorKeys: string[] });
      case 'ConsumerGroupHeartbeat':
        if (nodeId !== this.coordinatorNode)
          return { errorCode: ERROR_CODE.NOT_COORDINATOR, errorMessage: null };
        return this.coordinator.heartbeat(request as ConsumerGroupHeartbeatRequest, this.nowMs);
      case 'CreatePartitions':
        return this.#createPartitions(request as CreatePartitionsRequest);
      case 'OffsetCommit':
        return this.#commit(nodeId, request as OffsetCommitRequest);
      case 'OffsetFetch':
        return this.#committed(nodeId, request as OffsetFetchRequest);
      default:
        throw new KafkaError('UNSUPPORTED_VERSION', `the fake does not serve ${name}`);
    }
  }

  #byId(topicId: string): FakeTopic | undefined {
    return [...this.topics.values()].find((topic) => topic.topicId === topicId);
  }

  #metadata({ topics }: MetadataRequest): MetadataResponse {
    const wanted = topics ?? [...this.topics.values()];
    return {
      throttleTimeMs: 0,
      brokers: this.#nodeIds
        .filter((id) => !this.down.has(id))
        .map((nodeId) => ({ nodeId, host: 'node', port: nodeId, rack: null })),
      clusterId: 'fake',
      controllerId: 1,
      errorCode: 0,
      topics: wanted.map(({ name, topicId }) => {
        const known = name === null ? this.#byId(topicId) : this.topics.get(name);
        const topic = this.knowsTopics ? known : undefined;
        return {
          errorCode: topic === undefined ? ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION : 0,
          name: topic?.name ?? name,
          topicId: topic?.topicId ?? topicId,
          isInternal: false,
          partitions: (topic?.partitions ?? []).map((log, partitionIndex) => ({
            errorCode: 0,
            partitionIndex,
            leaderId: log.leader,
            leaderEpoch: log.leaderEpoch,
            replicaNodes: [...this.#nodeIds],
            isrNodes: [...this.#nodeIds],
            offlineReplicas: [],
            eligibleLeaderReplicas: [],
          })),
        };
      }),
    };
  }

  #createPartitions({ topics }: CreatePartitionsRequest): unknown {
    return {
      throttleTimeMs: this.throttleTimeMs,
      results: topics.map(({ name, count }) => {
        const topic = this.topics.get(name);
        const errorCode = topic === undefined ? ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION : 0;
        while (topic !== undefined && topic.partitions.length < count) topic.partitions.push(new FakeLog(1));
        return { name, errorCode, errorMessage: null };
      }),
    };
  }

  /** Returns the log if this node is its leader, and an error code otherwise. */
  #led(nodeId: number, log: FakeLog | undefined, currentLeaderEpoch = -1): FakeLog | number {
    if (log === undefined) return ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION;
    if (log.leader !== nodeId) return ERROR_CODE.NOT_LEADER_OR_FOLLOWER;
    if (currentLeaderEpoch >= 0 && currentLeaderEpoch < log.leaderEpoch)
      return ERROR_CODE.FENCED_LEADER_EPOCH;
    if (currentLeaderEpoch > log.leaderEpoch) return ERROR_CODE.UNKNOWN_LEADER_EPOCH;
    return log;
  }

  #produce(nodeId: number, { topicData }: ProduceRequest): ProduceResponse {
    return {
      throttleTimeMs: 0,
      responses: topicData.map(({ topicId, partitionData }) => ({
        topicId,
        partitionResponses: partitionData.map(({ index, records }) => {
          const log = this.#led(nodeId, this.#byId(topicId)?.partitions[index]);
          const result =
            typeof log === 'number'
              ? { errorCode: log, baseOffset: -1 }
              : log.append(records[0] as Uint8Array);
          return {
            index,
            ...result,
            logAppendTimeMs: -1,
            logStartOffset: -1,
            errorMessage: null,
            currentLeader: { leaderId: -1, leaderEpoch: -1 },
          };
        }),
      })),
    };
  }

  async #fetch(nodeId: number, request: FetchRequest): Promise<FetchResponse> {
    const deadlineMs = this.nowMs + request.maxWaitMs;
    const { timers } = this.world.node('broker').platform;
    for (;;) {
      const response = this.#fetchNow(nodeId, request);
      const all = response.responses.flatMap(({ partitions }) => partitions);
      const isWorthIt = all.some(
        ({ errorCode, records, divergingEpoch }) =>
          errorCode !== 0 || records.length > 0 || divergingEpoch.epoch >= 0,
      );
      if (isWorthIt || this.nowMs >= deadlineMs) return response;
      await new Promise<void>((resolve) => timers.set(10, resolve));
    }
  }

  #fetchNow(nodeId: number, { topics, maxBytes }: FetchRequest): FetchResponse {
    let bytesLeft = maxBytes;
    return {
      throttleTimeMs: 0,
      errorCode: 0,
      responses: topics.map(({ topicId, partitions }) => ({
        topicId,
        partitions: partitions.map((requested) => {
          const partition = this.#byId(topicId)?.partitions[requested.partition];
          const log = this.#led(nodeId, partition, requested.currentLeaderEpoch);
          const base = {
            partitionIndex: requested.partition,
            errorCode: 0,
            highWatermark: -1,
            lastStableOffset: -1,
            logStartOffset: -1,
            divergingEpoch: { epoch: -1, endOffset: -1 },
            currentLeader: { leaderId: -1, leaderEpoch: -1 },
            preferredReadReplica: -1,
            records: [] as Uint8Array[],
          };
          const { leader: leaderId = -1, leaderEpoch = -1 } = partition ?? {};
          if (typeof log === 'number')
            return { ...base, errorCode: log, currentLeader: { leaderId, leaderEpoch } };
          if (requested.fetchOffset < log.logStartOffset || requested.fetchOffset > log.endOffset)
            return {
              ...base,
              errorCode: ERROR_CODE.OFFSET_OUT_OF_RANGE,
              logStartOffset: log.logStartOffset,
            };
          const { leaderEpoch: epoch, endOffset } = log.epochEnd(requested.lastFetchedEpoch ?? -1);
          const isOther = epoch !== requested.lastFetchedEpoch || endOffset < requested.fetchOffset;
          if (epoch >= 0 && isOther) return { ...base, divergingEpoch: { epoch, endOffset } };
          const bytesMax = Math.min(requested.partitionMaxBytes, bytesLeft);
          const records = bytesMax > 0 ? log.read(requested.fetchOffset, bytesMax) : [];
          for (const { length } of records) bytesLeft -= length;
          const { endOffset: highWatermark, logStartOffset } = log;
          return { ...base, highWatermark, logStartOffset, records };
        }),
      })),
    };
  }

  #listOffsets(nodeId: number, { topics }: ListOffsetsRequest): unknown {
    return {
      throttleTimeMs: 0,
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex, timestamp, currentLeaderEpoch }) => {
          const log = this.#led(
            nodeId,
            this.topics.get(name)?.partitions[partitionIndex],
            currentLeaderEpoch,
          );
          if (typeof log === 'number')
            return { partitionIndex, errorCode: log, timestamp: -1, offset: -1, leaderEpoch: -1 };
          if (timestamp >= 0)
            return { partitionIndex, errorCode: 0, ...log.offsetAt(timestamp), leaderEpoch: log.leaderEpoch };
          const offset = timestamp === -2 ? log.logStartOffset : log.endOffset;
          return { partitionIndex, errorCode: 0, timestamp: -1, offset, leaderEpoch: log.leaderEpoch };
        }),
      })),
    };
  }

  #epochEnds(nodeId: number, { topics }: OffsetForLeaderEpochRequest): unknown {
    return {
      throttleTimeMs: 0,
      topics: topics.map(({ topic, partitions }) => ({
        topic,
        partitions: partitions.map(({ partition, leaderEpoch, currentLeaderEpoch }) => {
          const log = this.#led(nodeId, this.topics.get(topic)?.partitions[partition], currentLeaderEpoch);
          if (typeof log === 'number') return { partition, errorCode: log, leaderEpoch: -1, endOffset: -1 };
          return { partition, errorCode: 0, ...log.epochEnd(leaderEpoch) };
        }),
      })),
    };
  }

  #findCoordinator({ coordinatorKeys }: { coordinatorKeys: string[] }): unknown {
    const nodeId = this.coordinatorNode;
    return {
      throttleTimeMs: 0,
      coordinators: coordinatorKeys.map((key) => ({
        key,
        nodeId,
        host: 'node',
        port: nodeId,
        errorCode: 0,
        errorMessage: null,
      })),
    };
  }

  #commit(nodeId: number, request: OffsetCommitRequest): unknown {
    const errorCode =
      nodeId === this.coordinatorNode
        ? this.coordinator.checkCommit(request.memberId, request.generationIdOrMemberEpoch)
        : ERROR_CODE.NOT_COORDINATOR;
    return {
      throttleTimeMs: 0,
      topics: request.topics.map(({ topicId, partitions }) => ({
        topicId,
        partitions: partitions.map(
          ({ partitionIndex, committedOffset, committedLeaderEpoch, committedMetadata }) => {
            if (errorCode === 0 && this.#byId(topicId) === undefined)
              return { partitionIndex, errorCode: ERROR_CODE.UNKNOWN_TOPIC_ID };
            if (errorCode === 0)
              this.coordinator.committed.set(`${topicId}:${partitionIndex}`, {
                offset: committedOffset,
                leaderEpoch: committedLeaderEpoch,
                metadata: committedMetadata,
              });
            return { partitionIndex, errorCode };
          },
        ),
      })),
    };
  }

  #allCommitted(): { topicId: string; partitionIndexes: number[] }[] {
    return [...this.coordinator.committed.keys()].map((key) => {
      const [topicId = '', partition] = key.split(':');
      return { topicId, partitionIndexes: [Number(partition)] };
    });
  }

  #committed(nodeId: number, { groups }: OffsetFetchRequest): unknown {
    const isCoordinator = nodeId === this.coordinatorNode;
    return {
      throttleTimeMs: 0,
      groups: groups.map(({ groupId, memberId, memberEpoch, topics }) => ({
        groupId,
        errorCode: isCoordinator
          ? this.coordinator.checkFetch(memberId, memberEpoch)
          : ERROR_CODE.NOT_COORDINATOR,
        topics: (topics ?? this.#allCommitted()).map(({ topicId, partitionIndexes }) => ({
          topicId,
          partitions: partitionIndexes.map((partitionIndex) => {
            const found = this.coordinator.committed.get(`${topicId}:${partitionIndex}`);
            return {
              partitionIndex,
              committedOffset: found?.offset ?? -1,
              committedLeaderEpoch: found?.leaderEpoch ?? -1,
              metadata: found?.metadata ?? null,
              errorCode: this.#byId(topicId) === undefined ? ERROR_CODE.UNKNOWN_TOPIC_ID : 0,
            };
          }),
        })),
      })),
    };
  }
}
