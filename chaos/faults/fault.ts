import type * as fc from 'fast-check';
import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import type { ClusterNode, SimCluster } from '../cluster/sim-cluster.ts';
import type { Coverage } from '../coverage.ts';
import type { Prng } from '../sim/prng.ts';
import type { SimWorld } from '../sim/world.ts';
import type { Workloads } from '../workloads/workloads.ts';
import type { Target } from './target.ts';

/** The parts of a run that a fault can act on. */
export interface FaultContext {
  readonly world: SimWorld;
  readonly cluster: SimCluster;
  readonly workloads: Workloads;
  readonly random: Prng;
  readonly coverage: Coverage;
  /** The latest metadata committed anywhere in the cluster. */
  image(): MetadataImage;
  /** Returns true if a Raft log that ends at this epoch and index has every committed entry. */
  hasCommittedEntries(lastEpoch: number, lastIndex: number): boolean;
  /** Returns the node that currently matches the target. */
  resolve(target: Target): ClusterNode;
  /** Kills a node. Returns a function that restarts it if it is still down. */
  kill(member: ClusterNode, how: 'process' | 'power'): () => void;
  /** Starts every node that is down. */
  restartAll(): void;
  /** Undoes all active faults and restarts stopped nodes. */
  endFaults(): void;
}

/** Undoes a fault. It is safe to call after the fault has ended. */
export type Undo = () => void;

/** Returned when a fault is skipped because it has no target or replication could not recover from it. */
export const SKIPPED = Symbol('held back');

type Injected = Undo | undefined | typeof SKIPPED;

/**
 * A kind of fault: a generator for its parameters and a function that injects it. Every fault is temporary
 * and recoverable, so a failed run always indicates a bug. A new kind must be listed in `index.ts`.
 */
export interface FaultKind<K extends string = string, P extends object = object> {
  readonly kind: K;
  /** The relative frequency of this kind in plans that enable it. */
  readonly weight: number;
  readonly params: fc.Arbitrary<P>;
  /** An asynchronous function runs the simulation itself. The fault's duration and the next step wait for it. */
  inject(params: P, on: FaultContext): Injected | Promise<Injected>;
}

/** Defines a kind of fault with inferred types. */
export const faultKind = <const K extends string, P extends object>(kind: FaultKind<K, P>): FaultKind<K, P> =>
  kind;

/** The representation of a fault in a plan. */
export type FaultOf<Kind> = Kind extends FaultKind<infer K, infer P> ? { readonly kind: K } & P : never;
