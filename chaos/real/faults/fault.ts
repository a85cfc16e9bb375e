import type { Prng } from '../../sim/prng.ts';
import type { Namespaces } from '../nemesis/namespaces.ts';
import type { RealCluster } from '../nemesis/real-cluster.ts';
import type { RealNode } from '../nemesis/real-node.ts';

/** The parts of a run that a fault may look at and act on. */
export interface FaultContext {
  readonly cluster: RealCluster;
  readonly random: Prng;
  /** The names of the clients, which identify their links. */
  readonly clients: readonly string[];
  /** Returns the leader of a random partition, or a random node if the lookup fails. */
  leader(): Promise<RealNode>;
  /** Returns the active controller, or a random node if the lookup fails. */
  controller(): Promise<RealNode>;
}

/** A fault that is currently active. */
export interface Ongoing {
  /** Describes the fault's target for the progress output. */
  readonly what: string;
  end(): Promise<void>;
}

/** A kind of fault for clusters of real processes. */
export interface Fault {
  readonly name: string;
  readonly kind: 'process' | 'disk' | 'network';
  /** The minimum and maximum duration. */
  readonly lastsMs: readonly [number, number];
  /** True if the fault can make a node exit. */
  readonly endsNodes?: boolean;
  /** True if the fault destroys a node's data. No other node may exit until that data is re-replicated. */
  readonly destroys?: boolean;
  /** Returns the reason why this machine cannot run the fault, or undefined if it can. */
  missing?(context: FaultContext): string | undefined;
  begin(context: FaultContext): Promise<Ongoing>;
}

export const anyNode = ({ cluster, random }: FaultContext): RealNode => random.pick(cluster.nodes);

export const nothing = async (): Promise<void> => {};

/** Returns the reason why network namespaces are unavailable, if they are. */
export const missingNamespaces = ({ cluster: { namespaces } }: FaultContext): string | undefined =>
  typeof namespaces === 'string' ? namespaces : undefined;

/** @throws Error if network namespaces are unavailable. */
export function namespacesOf({ cluster: { namespaces } }: FaultContext): Namespaces {
  if (typeof namespaces === 'string') throw new Error(namespaces);
  return namespaces;
}
