import { type ClientEvents, LogTruncationError, type SaslOptions } from '../../src/client/index.ts';
import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import type { SimCluster } from '../cluster/sim-cluster.ts';
import type { Coverage } from '../coverage.ts';
import { Prng } from '../sim/prng.ts';
import type { SimWorld } from '../sim/world.ts';
import { backups } from './backups/index.ts';
import { restores } from './backups/restores.ts';
import { ClientMachine } from './client-machine.ts';
import { journalDrill } from './core/drills/journal-drill.ts';
import { erasure } from './core/erasure.ts';
import { guarded } from './core/guarded.ts';
import { WORKLOADS } from './core/index.ts';
import { intruder } from './core/intruder.ts';
import { operations } from './core/operations.ts';
import { soleCopies } from './core/producers.ts';
import { removedUsers } from './core/removed-users.ts';
import { replacements } from './core/replacements.ts';
import { staleMembers } from './core/stale-member.ts';
import { TIER_WORKLOADS } from './core/tiers/index.ts';
import { lookups } from './live/lookups.ts';
import { SUBSCRIPTION_WORKLOADS } from './live/subscriptions/index.ts';
import { MIRROR_WORKLOADS } from './mirrors/index.ts';
import { standbys } from './mirrors/standbys.ts';
import { consoleUser } from './node/console-user.ts';
import { noEviction, progress } from './node/progress.ts';
import { retained } from './node/retained.ts';
import { addedJobs, claimableJobs } from './queues/claimable-jobs.ts';
import { FAIR_QUEUE_WORKLOADS, QUEUE_WORKLOADS } from './queues/index.ts';
import { jobModel, jobModelSteps } from './queues/job-model/index.ts';
import { jobStores } from './queues/job-stores.ts';
import { mixedLimits } from './queues/mixed-limits.ts';
import { trackedJobs } from './queues/tracked-jobs.ts';
import type { Recorder } from './recorder.ts';
import { commitTimes } from './streams/commit-times.ts';
import { eventOrder, eventTime } from './streams/event-time/index.ts';
import { streamProcessing } from './streams/index.ts';
import { streamOutages } from './streams/outages.ts';
import { transfers } from './streams/transfers/index.ts';
import { views } from './streams/views.ts';
import type { Workload, WorkloadContext, WorkloadKind, WorkTopic } from './workload.ts';

const DEFAULT_CONFIGS = { 'min.insync.replicas': '2', 'segment.bytes': '4096' };

/** Every workload that a plan can name. */
export const WORKLOAD_KINDS: readonly WorkloadKind[] = [
  ...WORKLOADS,
  journalDrill,
  erasure,
  backups,
  restores,
  ...MIRROR_WORKLOADS,
  standbys,
  streamProcessing,
  views,
  streamOutages,
  eventTime,
  eventOrder,
  commitTimes,
  transfers,
  ...QUEUE_WORKLOADS,
  ...FAIR_QUEUE_WORKLOADS,
  ...SUBSCRIPTION_WORKLOADS,
  lookups,
  trackedJobs,
  jobModel,
  staleMembers,
  ...TIER_WORKLOADS,
  progress,
  noEviction,
  claimableJobs,
  addedJobs,
  consoleUser,
  removedUsers,
  jobStores,
  jobModelSteps,
  mixedLimits,
  replacements,
  retained,
  guarded,
  soleCopies,
  operations,
];

export interface WorkloadsOptions {
  readonly world: SimWorld;
  readonly cluster: SimCluster;
  readonly recorder: Recorder;
  readonly coverage: Coverage;
  readonly topic: WorkTopic;
  readonly image: () => MetadataImage;
  readonly mayHaveLost: WorkloadContext['mayHaveLost'];
  readonly topicConfigs?: WorkloadContext['topicConfigs'];
  /** The credentials of all clients, if authentication is enabled. */
  readonly sasl?: SaslOptions | undefined;
}

/** The workload settings of a plan. */
interface WorkloadRates {
  readonly workloadSeed: number;
  /** The mean pause between the operations of each workload. A workload with 0 or no entry does not run. */
  readonly pausesMs: Readonly<Record<string, number>>;
}

/** Starts and tracks the workloads of one run. */
export class Workloads {
  readonly recorder: Recorder;
  readonly topic: WorkTopic;
  readonly #o: WorkloadsOptions;
  readonly #machines = new Map<string, ClientMachine>();
  readonly #running = new Map<string, Workload>();

  constructor(options: WorkloadsOptions) {
    this.#o = options;
    this.topic = options.topic;
    this.recorder = options.recorder;
    this.recorder.isWritten(this.topic.name);
  }

  /** The machines on which clients run. */
  get machineNames(): string[] {
    return [...this.#machines.keys()];
  }

  /** The names of the active workloads. */
  get running(): string[] {
    return [...this.#running.keys()];
  }

  /** Client processes that may be killed. */
  get killable(): readonly { crash(): void }[] {
    return [...this.#running.values()].flatMap(({ killable }) => killable ?? []);
  }

  machine(name: string): ClientMachine {
    let machine = this.#machines.get(name);
    if (!machine) {
      const { world, cluster, recorder, mayHaveLost, sasl } = this.#o;
      const onTruncated = ({ topic, partition, offset, divergentOffset }: ClientEvents['truncated']) => {
        if (!mayHaveLost(topic, partition))
          recorder.unexpected.push(new LogTruncationError(topic, partition, offset, divergentOffset));
      };
      const losses = { onTruncated, recoveries: () => recorder.recoveries };
      machine = new ClientMachine(world, name, cluster.bootstrap, losses, sasl);
      this.#machines.set(name, machine);
    }
    return machine;
  }

  async createTopic(): Promise<void> {
    const { name, partitions } = this.topic;
    const admin = this.machine('admin').client().admin({ timeoutMs: 20_000 });
    await admin.createTopic({
      name,
      partitions,
      replicationFactor: 3,
      configs: { ...this.#o.topicConfigs, ...DEFAULT_CONFIGS },
    });
  }

  start({ workloadSeed, pausesMs }: WorkloadRates): void {
    const { world, cluster, image, mayHaveLost, sasl } = this.#o;
    const random = new Prng(`${workloadSeed}`);
    const [intrusionMs] = intruder.pausesMs;
    const kinds = [...WORKLOAD_KINDS, ...(sasl ? [intruder] : [])];
    for (const { name, start } of kinds) {
      const pauseMs = (name === intruder.name ? intrusionMs : pausesMs[name]) ?? 0;
      if (pauseMs === 0) continue;
      const context: WorkloadContext = {
        world,
        cluster,
        image,
        mayHaveLost,
        pauseMs,
        recorder: this.recorder,
        coverage: this.#o.coverage,
        topic: this.topic,
        topicConfigs: this.#o.topicConfigs,
        random: random.fork(name),
        machine: (machine) => this.machine(machine),
      };
      this.#running.set(name, start(context));
    }
  }

  stop(): void {
    for (const workload of this.#running.values()) workload.stop();
  }

  waitingFor(): string[] {
    return [...this.#running.values()].flatMap((workload) => workload.waitingFor());
  }

  async finalCheck(): Promise<void> {
    for (const workload of this.#running.values()) await workload.finalCheck?.();
  }
}
