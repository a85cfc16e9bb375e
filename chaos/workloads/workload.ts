import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import type { SimCluster } from '../cluster/sim-cluster.ts';
import type { Coverage } from '../coverage.ts';
import type { Prng } from '../sim/prng.ts';
import type { SimWorld } from '../sim/world.ts';
import type { ClientMachine } from './client-machine.ts';
import type { Recorder } from './recorder.ts';

/** A liveness failure: the cluster or a workload did not converge after all faults were healed. */
export class Stuck extends Error {
  override readonly name = 'Stuck';
}

/** A topic that clients work on. */
export interface WorkTopic {
  readonly name: string;
  /** The number of partitions that are known to exist. It may grow. */
  partitions: number;
}

/** The environment that a workload runs in. */
export interface WorkloadContext {
  readonly world: SimWorld;
  readonly cluster: SimCluster;
  /** This workload's own random stream. */
  readonly random: Prng;
  readonly recorder: Recorder;
  readonly coverage: Coverage;
  /** The topic that most clients work on. */
  readonly topic: WorkTopic;
  /** Configs for every topic that is not compacted. A tiered run sets them. */
  readonly topicConfigs?: Readonly<Record<string, string>> | undefined;
  /** The mean pause between operations. */
  readonly pauseMs: number;
  /** The latest metadata committed anywhere in the cluster. */
  image(): MetadataImage;
  /** Returns the client machine with this name, creating it on first use. */
  machine(name: string): ClientMachine;
  /**
   * Returns true if a `flush=os` partition may have lost acknowledged records because every replica lost
   * power.
   */
  mayHaveLost(topic: string, partition: number): boolean;
}

/** A running set of clients whose operations are recorded. */
export interface Workload {
  /** Stops starting new operations. Those in flight continue. */
  stop(): void;
  /** Describes the unfinished work. The list must become empty after the cluster is healed. */
  waitingFor(): string[];
  /** Runs final checks once the cluster has converged. */
  finalCheck?(): Promise<void>;
  /** Client processes that a fault may kill. They restart automatically. */
  readonly killable?: readonly { crash(): void }[];
}

/** A kind of workload. To add one, create a file in this directory and list it in `index.ts`. */
export interface WorkloadKind {
  readonly name: string;
  /** The values of `pauseMs` that a plan chooses from. 0 disables the workload. */
  readonly pausesMs: readonly number[];
  start(context: WorkloadContext): Workload;
}

/** A component of a workload. Faults can kill it if it implements `crash`. */
export type Part = Workload & { crash?(): void };

/** Combines several components into one workload. */
export function together(parts: readonly Part[]): Workload {
  return {
    stop: () => {
      for (const part of parts) part.stop();
    },
    waitingFor: () => parts.flatMap((part) => part.waitingFor()),
    finalCheck: async () => {
      for (const part of parts) await part.finalCheck?.();
    },
    get killable() {
      return parts.flatMap((part) => [
        ...(part.killable ?? []),
        ...(part.crash ? [{ crash: () => part.crash?.() }] : []),
      ]);
    },
  };
}
