import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import type { ClusterNode, SimCluster } from '../cluster/sim-cluster.ts';
import type { Coverage } from '../coverage.ts';
import type { Plan } from '../plans/plan.ts';
import type { Prng } from '../sim/prng.ts';
import type { SimWorld } from '../sim/world.ts';
import type { Workloads } from '../workloads/workloads.ts';
import { restoreEligibleReplicas } from './corruption.ts';
import { type FaultContext, type FaultKind, SKIPPED, type Undo } from './fault.ts';
import { FAULTS, type Fault } from './index.ts';
import type { Target } from './target.ts';

const KINDS = new Map<string, FaultKind>(FAULTS.map((kind) => [kind.kind, kind as unknown as FaultKind]));
/** The minimum time between the last step and healing. */
const LAST_MS_MIN = 500;

export interface FaultInjectorOptions {
  readonly world: SimWorld;
  readonly cluster: SimCluster;
  readonly workloads: Workloads;
  readonly image: () => MetadataImage;
  readonly hasCommittedEntries: FaultContext['hasCommittedEntries'];
  readonly random: Prng;
  readonly coverage: Coverage;
}

/** Injects the faults of a plan and undoes each one when its duration has passed. */
export class FaultInjector implements FaultContext {
  readonly world: SimWorld;
  readonly cluster: SimCluster;
  readonly workloads: Workloads;
  readonly random: Prng;
  readonly image: () => MetadataImage;
  readonly hasCommittedEntries: FaultContext['hasCommittedEntries'];
  readonly resolve = (target: Target): ClusterNode => this.#resolve(target);
  readonly coverage: Coverage;
  readonly #open = new Set<Undo>();

  constructor({
    world,
    cluster,
    workloads,
    image,
    hasCommittedEntries,
    random,
    coverage,
  }: FaultInjectorOptions) {
    this.world = world;
    this.cluster = cluster;
    this.workloads = workloads;
    this.image = image;
    this.hasCommittedEntries = hasCommittedEntries;
    this.random = random;
    this.coverage = coverage;
    cluster.onRestart.push((member) => restoreEligibleReplicas(member, this));
  }

  /** Runs all steps, then continues until both the plan and the last fault have ended. */
  async run({ steps, forMs }: Plan): Promise<void> {
    const { world } = this;
    const startMs = world.nowMs;
    for (const { afterMs, forMs: faultMs, fault } of steps) {
      await world.run(world.nowMs + afterMs);
      world.trace.add(`fault ${JSON.stringify(fault)}`);
      await this.#inject(fault, faultMs);
    }
    const lastMs = Math.max(LAST_MS_MIN, steps.at(-1)?.forMs ?? 0);
    await world.run(Math.max(startMs + forMs, world.nowMs + lastMs));
  }

  /** Undoes all active faults, completes an upgrade and restarts stopped nodes. */
  heal(): void {
    this.#undoAll();
    this.workloads.recorder.faultsEndMs = this.world.nowMs;
    this.#finishUpgrade();
    this.restartAll();
  }

  endFaults(): void {
    this.#undoAll();
    this.restartAll();
  }

  #undoAll(): void {
    for (const undo of this.#open) undo();
    this.#open.clear();
    this.world.network.heal();
    for (const { machine } of this.cluster.nodes) machine.disk.clearFaults();
  }

  /** Completes a partial rolling upgrade, because new features stay disabled until every node supports them. */
  #finishUpgrade(): void {
    const { nodes } = this.cluster;
    if (nodes.every(({ config }) => config.catalogueVersion !== undefined)) return;
    for (const member of nodes) {
      if (member.config.catalogueVersion === undefined) continue;
      member.config = {};
      if (member.machine.running) this.cluster.kill(member, 'process');
    }
  }

  kill(member: ClusterNode, how: 'process' | 'power'): () => void {
    this.cluster.kill(member, how);
    return () => {
      if (!member.machine.running) this.cluster.start(member);
    };
  }

  restartAll(): void {
    for (const member of this.cluster.nodes) if (!member.machine.running) this.cluster.start(member);
  }

  async #inject(fault: Fault, forMs: number): Promise<void> {
    const kind = KINDS.get(fault.kind);
    if (!kind) throw new Error(`there is no fault ${fault.kind}`);
    const { recorder } = this.workloads;
    const { faultsEndMs } = recorder;
    recorder.faultsEndMs = Number.POSITIVE_INFINITY;
    const injected = kind.inject(fault, this);
    const undo = injected instanceof Promise ? await injected : injected;
    recorder.faultsEndMs = Math.max(faultsEndMs, this.world.nowMs + forMs);
    this.coverage.note(undo === SKIPPED ? 'held back' : 'fault', fault.kind);
    if (undo === undefined || undo === SKIPPED) return;
    if (this.#open.size > 0) this.coverage.note('situation', 'two faults at once');
    this.#open.add(undo);
    this.world.schedule(forMs, `end of ${fault.kind}`, () => {
      if (this.#open.delete(undo)) undo();
    });
  }

  #resolve(target: Target): ClusterNode {
    const { cluster, random } = this;
    const any = () => random.pick(cluster.nodes);
    switch (target.who) {
      case 'node':
        return cluster.member(target.id);
      case 'controller':
        return cluster.controller ?? any();
      case 'leader':
      case 'follower': {
        const partition = this.image().topicByName(this.workloads.topic.name)?.partitions[target.partition];
        if (!partition || partition.leader < 0) return any();
        if (target.who === 'leader') return cluster.member(partition.leader);
        return cluster.member(random.pick(partition.replicas.filter((id) => id !== partition.leader)));
      }
    }
  }
}
