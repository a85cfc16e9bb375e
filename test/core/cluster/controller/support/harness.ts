/** A controller with an in-memory log. The test controls commits and the clock. */

import type { ControllerConfig } from '../../../../../src/core/cluster/controller/config.ts';
import { Controller } from '../../../../../src/core/cluster/controller/controller.ts';
import type { PartitionImage } from '../../../../../src/core/cluster/metadata/image.ts';
import type { MetadataRecord } from '../../../../../src/core/cluster/metadata/records.ts';
import type { Clock, Logger, Random, Timers } from '../../../../../src/core/platform/ports.ts';
import type { Api } from '../../../../../src/core/protocol/api.ts';
import { uuidFrom } from '../../../../../src/core/protocol/bytes/uuid.ts';
import { KafkaError } from '../../../../../src/core/protocol/errors/errors.ts';
import {
  AlterPartition,
  type AlterPartitionResponse,
} from '../../../../../src/core/protocol/messages/alter-partition.ts';
import {
  BrokerHeartbeat,
  type BrokerHeartbeatRequest,
} from '../../../../../src/core/protocol/messages/broker-heartbeat.ts';
import { BrokerRegistration } from '../../../../../src/core/protocol/messages/broker-registration.ts';
import {
  CreateTopics,
  type CreateTopicsRequest,
} from '../../../../../src/core/protocol/messages/create-topics.ts';
import { IncrementalAlterConfigs } from '../../../../../src/core/protocol/messages/incremental-alter-configs.ts';
import { PROTOCOL_VERSION } from '../../../../../src/core/protocol/protocol-version.ts';
import type { DiskReport } from '../../../../../src/core/protocol/scaling/cluster-state.ts';
import { FEATURES } from '../../../../../src/node/features.ts';
import { EMPTY_IMAGE, METADATA_FORMAT } from '../../../../../src/node/metadata.ts';
import { checkInvariants } from './invariants.ts';

const CLUSTER_ID = uuidFrom(new Uint8Array(16).fill(200));

const SILENT: Logger = {
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
  child: () => SILENT,
};

class FakeTime implements Clock, Timers {
  nowMs = 1_000;
  #timers: { at: number; fn: () => void }[] = [];

  wallMs = () => this.nowMs;
  monotonicMs = () => this.nowMs;
  set(delayMs: number, fn: () => void) {
    const timer = { at: this.nowMs + delayMs, fn };
    this.#timers.push(timer);
    return { timer };
  }
  clear({ timer }: { timer: unknown }) {
    this.#timers = this.#timers.filter((other) => other !== timer);
  }
  soon(fn: () => void) {
    this.set(0, fn);
  }
  get pending() {
    return this.#timers.length;
  }
  /** Advances the clock and fires each timer when it is due. */
  advance(ms: number) {
    const end = this.nowMs + ms;
    for (;;) {
      const next = this.#timers.reduce<{ at: number; fn: () => void } | undefined>(
        (first, timer) => (timer.at <= end && (!first || timer.at < first.at) ? timer : first),
        undefined,
      );
      if (!next) break;
      this.#timers = this.#timers.filter((timer) => timer !== next);
      this.nowMs = Math.max(this.nowMs, next.at);
      next.fn();
    }
    this.nowMs = end;
  }
  /** Simulates a process pause. Timers that were due fire late. */
  freeze(ms: number) {
    this.nowMs += ms;
  }
}

function fakeRandom(seed = 1): Random {
  let state = seed;
  const next = () => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return state / 2 ** 32;
  };
  return { float: next, bytes: (n) => Uint8Array.from({ length: n }, () => Math.floor(next() * 256)) };
}

export interface TestBroker {
  readonly id: number;
  readonly incarnation: number;
  readonly directory: number;
  readonly rack: string | null;
  readonly catalogueVersion: number;
  epoch: number;
}

const idOf = (kind: number, n: number) =>
  uuidFrom(
    new Uint8Array(16)
      .fill(kind)
      .fill(n & 0xff, 8, 12)
      .fill(n >> 8, 12),
  );

interface HeartbeatFields {
  readonly offset?: number;
  readonly wantFence?: boolean;
  readonly wantShutDown?: boolean;
  readonly offlineReplicas?: BrokerHeartbeatRequest['offlineReplicas'];
  readonly machine?: string;
  readonly health?: BrokerHeartbeatRequest['health'];
  readonly logEnds?: BrokerHeartbeatRequest['logEnds'];
}

export class Harness {
  readonly time = new FakeTime();
  readonly shell: Controller;
  /** The log entries. The first `committed` are committed, and the rest may be lost in a failover. */
  log: Uint8Array[] = [];
  committed = 0;
  image = EMPTY_IMAGE;
  /** If true, `call` commits the appended entries immediately. */
  autoCommit = true;
  epoch = 0;
  crashed: Error | undefined;
  leading = false;
  /** If set, every append throws this error. */
  appendError: Error | undefined;
  /** True if the test has requested an unclean election. */
  uncleanAllowed = false;
  /** The brokers that the test has given an older disk. They may leave the ISR and ELR. */
  readonly outdatedIds = new Set<number>();
  /** The voters of the quorum, which need not be registered brokers. */
  voterIds: readonly number[] = [];
  /** The reasons with which the controller has asked to resign. */
  readonly resignations: string[] = [];
  /** What the brokers report of their disks. Without an entry, a disk is empty and endless. */
  readonly disks = new Map<number, DiskReport>();
  #incarnations = 0;

  constructor(config: Partial<ControllerConfig> = {}, seed = 1) {
    this.shell = new Controller({
      features: FEATURES.flatMap(({ controller }) => controller ?? []),
      propose: (payload) => {
        if (this.appendError) throw this.appendError;
        if (!this.leading) throw new Error('not the leader');
        this.log.push(payload);
        return this.log.length;
      },
      confirmLeadership: async () => {
        if (!this.leading) throw new KafkaError('NOT_CONTROLLER');
      },
      clusterId: () => CLUSTER_ID,
      voterIds: () => this.voterIds,
      resign: (reason) => this.resignations.push(reason),
      operationPorts: {
        describeDisk: async (id) => this.disks.get(id) ?? { space: undefined, logs: new Map() },
        changeVoter: async ({ node, isVoter }) => {
          this.voterIds = isVoter ? [...this.voterIds, node] : this.voterIds.filter((id) => id !== node);
        },
      },
      clock: this.time,
      timers: this.time,
      random: fakeRandom(seed),
      logger: SILENT,
      crash: (error) => {
        this.crashed = error;
        throw error;
      },
      // Many tests shrink an ISR to one member. Those about min.insync.replicas set it themselves.
      config: { leaderRebalanceIntervalMs: 1e9, defaultMinInsyncReplicas: 1, ...config },
    });
    this.elect();
  }

  /** Commits up to `count` entries and checks the invariants after each. */
  commit(count = Number.POSITIVE_INFINITY): void {
    while (count-- > 0 && this.committed < this.log.length) {
      const payload = this.log[this.committed++] as Uint8Array;
      const before = this.image;
      this.image = before.apply(METADATA_FORMAT.decode(payload), this.committed);
      checkInvariants(before, this.image, this.uncleanAllowed, this.outdatedIds);
      this.shell.onApplied(this.image);
    }
  }

  /** Ends the controller's leadership and discards all but the first `keepUncommitted` uncommitted entries. */
  depose(keepUncommitted = 0): void {
    this.leading = false;
    this.log.length = Math.min(this.log.length, this.committed + keepUncommitted);
    this.shell.onNotLeader();
  }

  /**
   * Activates the controller. `before` identifies the previous leader and the time of the last contact with
   * it.
   */
  elect(before?: { id: number; contactMs: number }): void {
    this.leading = true;
    this.log.push(new Uint8Array(0));
    this.commit();
    this.shell.onLeader(++this.epoch, this.image, before);
  }

  async call<Q, R>(api: Api<Q, R>, request: Q): Promise<R> {
    const result = this.shell.handle(api, request);
    if (this.autoCommit) this.commit();
    return result;
  }

  async register(
    id: number,
    options: {
      directory?: number;
      rack?: string | null;
      clean?: boolean;
      clusterId?: string;
      catalogueVersion?: number;
    } = {},
  ): Promise<TestBroker> {
    const incarnation = ++this.#incarnations;
    const { directory = id, rack = null, clean = true, clusterId = CLUSTER_ID } = options;
    const { catalogueVersion = PROTOCOL_VERSION } = options;
    const response = await this.call(BrokerRegistration, {
      brokerId: id,
      clusterId,
      incarnationId: idOf(1, incarnation),
      directoryId: idOf(2, directory),
      listeners: [{ name: 'ws', host: 'localhost', port: 7000 + id }],
      rack,
      cleanShutdown: clean,
      catalogueVersion,
    });
    return { id, incarnation, directory, rack, catalogueVersion, epoch: response.brokerEpoch };
  }

  heartbeat(broker: TestBroker, over: HeartbeatFields = {}) {
    const { offset = this.image.index, wantFence = false, wantShutDown = false, offlineReplicas = [] } = over;
    const { machine = null, health = null, logEnds = null } = over;
    return this.call(BrokerHeartbeat, {
      brokerId: broker.id,
      brokerEpoch: broker.epoch,
      currentMetadataOffset: offset,
      wantFence,
      wantShutDown,
      catalogueVersion: broker.catalogueVersion,
      offlineReplicas,
      machine,
      health,
      logEnds,
    });
  }

  /** Registers a broker and unfences it. */
  async start(id: number, options: Parameters<Harness['register']>[1] = {}): Promise<TestBroker> {
    const broker = await this.register(id, options);
    await this.heartbeat(broker);
    return broker;
  }

  async startAll(...ids: number[]): Promise<TestBroker[]> {
    const brokers: TestBroker[] = [];
    for (const id of ids) brokers.push(await this.start(id));
    return brokers;
  }

  topicRequest(name: string, over: Partial<CreateTopicsRequest['topics'][number]> = {}): CreateTopicsRequest {
    const topic = { name, numPartitions: 1, replicationFactor: 3, assignments: [], configs: [], ...over };
    return { topics: [topic], timeoutMs: 1000, validateOnly: false };
  }

  async createTopic(name: string, over: Partial<CreateTopicsRequest['topics'][number]> = {}) {
    const response = await this.call(CreateTopics, this.topicRequest(name, over));
    const [result] = response.topics;
    if (!result) throw new Error('no response');
    return result;
  }

  /** Creates the topic `t` with one partition that has these replicas and configs. */
  async createPartition(replicas: number[], configs: Record<string, string> = {}): Promise<void> {
    const result = await this.createTopic('t', {
      numPartitions: -1,
      replicationFactor: -1,
      assignments: [{ partitionIndex: 0, brokerIds: replicas }],
      configs: Object.entries(configs).map(([name, value]) => ({ name, value })),
    });
    if (result.errorCode !== 0) throw new Error(result.errorMessage ?? 'rejected');
  }

  alterConfig(of: string | { broker: number | string }, name: string, value: string | null) {
    const isTopic = typeof of === 'string';
    return this.call(IncrementalAlterConfigs, {
      resources: [
        {
          resourceType: isTopic ? 2 : 4,
          resourceName: isTopic ? of : String(of.broker),
          configs: [{ name, configOperation: value === null ? 1 : 0, value }],
        },
      ],
      validateOnly: false,
    });
  }

  partition(topic = 't', index = 0): PartitionImage {
    const partition = this.image.topicByName(topic)?.partitions[index];
    if (!partition) throw new Error(`no partition ${topic}-${index}`);
    return partition;
  }

  /** Sends AlterPartition as the leader, optionally with overridden epochs. */
  alterIsr(
    leader: TestBroker,
    isr: (number | TestBroker)[],
    over: { leaderEpoch?: number; partitionEpoch?: number } = {},
  ) {
    return this.alterIsrOf(leader, isr, { ...over, partition: this.partition() });
  }

  async alterIsrOf(
    leader: TestBroker,
    isr: (number | TestBroker)[],
    over: { leaderEpoch?: number; partitionEpoch?: number; partition: PartitionImage },
  ): Promise<AlterPartitionResponse['topics'][number]['partitions'][number]> {
    const known = over.partition;
    const newIsrWithEpochs = isr.map((member) =>
      typeof member === 'number'
        ? { brokerId: member, brokerEpoch: -1 }
        : { brokerId: member.id, brokerEpoch: member.epoch },
    );
    const leaderEpoch = over.leaderEpoch ?? known.leaderEpoch;
    const partitionEpoch = over.partitionEpoch ?? known.partitionEpoch;
    const response = await this.call(AlterPartition, {
      brokerId: leader.id,
      brokerEpoch: leader.epoch,
      topics: [
        {
          topicId: known.topicId,
          partitions: [{ partitionIndex: known.partition, leaderEpoch, partitionEpoch, newIsrWithEpochs }],
        },
      ],
    });
    const result = response.topics[0]?.partitions[0];
    if (!result) throw new Error('no response');
    return result;
  }

  /** Appends and commits records without going through the controller. */
  inject(...records: MetadataRecord[]): void {
    this.log.push(METADATA_FORMAT.encode(records, this.image.featureLevel));
    this.commit();
  }
}
