import type { Admin } from '../../../src/client/admin/admin.ts';
import type { ClusterOperation, ClusterOperationGoal } from '../../../src/client/index.ts';
import {
  CORDONED,
  isCordoned,
  REPLACEMENT_DELAY,
} from '../../../src/core/cluster/metadata/broker-configs.ts';
import { ifRunning, isFinal } from '../../../src/core/protocol/scaling/operation.ts';
import type { SimCluster } from '../../cluster/sim-cluster.ts';
import { BALLAST, BALLAST_BYTES } from '../../invariants/safe-operations.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../workload.ts';

const PARTITIONS = 8;
const DELAY_MS = 4_000;
/** The free space of a disk, as a share of what it holds at first. The smallest is above the planner's ceiling. */
const FREE_SHARES = [0.15, 0.35, 0.35, 0.6, 4];
const RACKS = ['abcab', 'abcaa', 'abcca', 'aabbc', 'abcde'];
/** With all nodes healthy and nothing to copy, an operation takes its next step well within this time. */
const STEP_WITHIN_MS = 8_000;

/** Call it before the nodes start. */
export function shareRacks({ nodes }: SimCluster, seed: number): void {
  const racks = RACKS[Math.abs(seed) % RACKS.length] ?? '';
  for (const member of nodes) member.config = { ...member.config, rack: racks[member.id - 1] };
}

/**
 * Scales, drains, removes and rebalances a cluster with small disks, cancels some of that, and lets it replace dead
 * nodes. An operation must advance or name its obstacle, and finish once the faults are over and the disks have grown.
 */
export const operations: WorkloadKind = {
  name: 'operations',
  pausesMs: [700],
  start: (context) => new Operations(context),
};

class Operations implements Workload {
  readonly #context: WorkloadContext;
  readonly #admin: Admin;
  readonly #loop: ActionLoop;
  #isPrepared = false;
  #isStopped = false;
  /** The node that has been stopped for its removal, until it is admitted again. */
  #stopped: number | undefined;
  #seen: readonly unknown[] = [];
  #changedMs = 0;

  constructor(context: WorkloadContext) {
    const machine = context.machine('operations');
    this.#context = context;
    this.#admin = machine.client().admin({ timeoutMs: 10_000 });
    context.world.onAfterEvent.push(() => this.#checkAdvances());
    this.#loop = new ActionLoop(context, machine, async () => {
      if (!this.#isPrepared) await this.#prepare();
      else await this.#act();
      if (this.#isStopped && this.#isAtRest) this.#loop.stop();
    });
  }

  stop(): void {
    this.#isStopped = true;
    for (const { machine } of this.#context.cluster.nodes)
      machine.disk.capacityBytes = Number.POSITIVE_INFINITY;
  }

  waitingFor(): string[] {
    const running = ifRunning(this.#context.image().operation);
    if (running)
      return [`an operation waits: ${JSON.stringify({ ...running, moves: running.moves.length })}`];
    return this.#loop.isBusy || !this.#isAtRest ? ['the operator waits for a response'] : [];
  }

  get #isAtRest(): boolean {
    const { operation, removedBrokers } = this.#context.image();
    return this.#stopped === undefined && removedBrokers.size === 0 && !ifRunning(operation);
  }

  async #prepare(): Promise<void> {
    const { cluster, random, machine, image } = this.#context;
    if (!image().topicByName(BALLAST))
      await this.#admin.createTopic({ name: BALLAST, partitions: PARTITIONS, replicationFactor: 3 });
    const producer = machine('operations').client().producer();
    const records = Array.from({ length: PARTITIONS }, (_, partition) => ({
      topic: BALLAST,
      partition,
      value: random.bytes(BALLAST_BYTES),
    }));
    await producer.sendMany(records);
    await this.#admin.alterConfigs({ broker: 'all' }, { [REPLACEMENT_DELAY]: DELAY_MS });
    for (const { disk } of this.#isStopped ? [] : cluster.nodes.map((member) => member.machine))
      disk.capacityBytes = Math.round(disk.usedBytes * (1 + random.pick(FREE_SHARES)));
    this.#isPrepared = true;
  }

  async #act(): Promise<void> {
    const { cluster, random, image, coverage } = this.#context;
    const last = await this.#admin.describeOperation();
    if (last) coverage.note('situation', `operation ${last.kind}: ${last.obstacle?.code ?? last.state}`);
    if (this.#stopped !== undefined) return await this.#readmit(this.#stopped, last);
    if (last?.state === 'stopping') {
      [this.#stopped] = last.nodes;
      return cluster.hold(cluster.member(this.#stopped ?? 0), 'process');
    }
    // A node that a fault has killed is removed without waiting for the operator.
    const [removed] = image().removedBrokers.keys();
    if (removed !== undefined) return await this.#readmit(removed, last);
    if (this.#isStopped) return;
    if (last && !isFinal(last.state)) {
      if (random.chance(last.obstacle ? 0.2 : 0.05)) await this.#admin.cancelOperation(last.id);
      else if (random.chance(0.1)) await this.#admin.startOperation({ kind: 'rebalance' });
      return;
    }
    const cordoned = cluster.nodes.find(({ id }) => isCordoned(image(), id));
    if (cordoned) return await this.#admin.alterConfigs({ broker: cordoned.id }, { [CORDONED]: null });
    const nodes = [random.pick(cluster.nodes).id];
    const goal = random.pick<ClusterOperationGoal>([
      { kind: 'drain', nodes },
      { kind: 'drain', nodes },
      { kind: 'remove', nodes },
      { kind: 'rebalance' },
      { kind: 'scale', voters: 3 },
      { kind: 'scale', voters: 5 },
    ]);
    await this.#admin.startOperation({ ...goal, throttleBytesPerSec: random.pick([null, BALLAST_BYTES]) });
  }

  async #readmit(id: number, last: ClusterOperation | undefined): Promise<void> {
    const { cluster } = this.#context;
    if (last?.state === 'stopping') return;
    await this.#admin.admitBroker(id);
    if (id === this.#stopped) cluster.release(cluster.member(id));
    this.#stopped = undefined;
  }

  #checkAdvances(): void {
    const { image, world, cluster } = this.#context;
    const { operation, brokers, topics } = image();
    const isWell = cluster.nodes.every(({ node }) => node) && cluster.controller !== undefined;
    const seen = [operation, brokers, topics, cluster.controller];
    if (!isWell || seen.some((each, at) => each !== this.#seen[at])) this.#changedMs = world.nowMs;
    this.#seen = seen;
    const running = ifRunning(operation);
    if (!running || running.obstacle || world.nowMs - this.#changedMs < STEP_WITHIN_MS) return;
    // A new voter may take some time to catch up, and so may a replica.
    if (
      running.state === 'voters' ||
      [...topics.values()].some(({ partitions }) => partitions.some((each) => each.reassignment))
    )
      return;
    throw new InvariantViolation('operation stands still without an obstacle', JSON.stringify(running));
  }
}
