/** A controller whose brokers have small disks, and copy their partitions when the test lets them. */

import type { ControllerConfig } from '../../../../../src/core/cluster/controller/config.ts';
import { targetReplicasOf } from '../../../../../src/core/cluster/metadata/image.ts';
import {
  CancelClusterOperation,
  DescribeClusterOperation,
  StartClusterOperation,
} from '../../../../../src/core/protocol/messages/cluster-operations.ts';
import { IncrementalAlterConfigs } from '../../../../../src/core/protocol/messages/incremental-alter-configs.ts';
import { goalOf } from '../../../../../src/core/protocol/scaling/operation.ts';
import type { ClusterOperationGoal } from '../../../../../src/core/protocol/scaling/types.ts';
import { Harness, type TestBroker } from './harness.ts';
import { HEALTHY } from './model.ts';

export const MIB = 2 ** 20;

export class OperatedCluster {
  readonly h: Harness;
  readonly brokers = new Map<number, TestBroker>();
  readonly down = new Set<number>();
  /** The size of each disk. The default is 1,000 MiB. */
  readonly capacities = new Map<number, number>();
  /** The size of the removed logs that each broker has not deleted yet. */
  readonly trash = new Map<number, number>();
  partitionBytes = 10 * MIB;
  /** The share of each new replica that has arrived. At 1, the replica joins the ISR. */
  copied = 1;

  constructor(config: Partial<ControllerConfig> = {}) {
    this.h = new Harness(config);
  }

  /** Starts a broker for each letter, which names its rack. A dash stands for no rack. */
  async add(racks: string, catalogueVersion?: number): Promise<this> {
    for (const rack of racks) {
      const id = this.brokers.size + 1;
      const options = { rack: rack === '-' ? null : rack, ...(catalogueVersion && { catalogueVersion }) };
      this.brokers.set(id, await this.h.start(id, options));
    }
    if (this.h.voterIds.length === 0) this.h.voterIds = [...this.brokers.keys()].slice(0, 3);
    return this;
  }

  async setDefault(name: string, value: number): Promise<void> {
    const configs = [{ name, configOperation: 0, value: `${value}` }];
    const resources = [{ resourceType: 4, resourceName: '', configs }];
    await this.h.call(IncrementalAlterConfigs, { resources, validateOnly: false });
  }

  get partitions() {
    return this.h.image.sortedTopics().flatMap(({ partitions }) => partitions);
  }

  /** Returns the number of replicas on each broker, including those that move to it. */
  loads(): number[] {
    return Array.from(
      this.brokers.keys(),
      (id) => this.partitions.filter(({ replicas }) => replicas.includes(id)).length,
    );
  }

  async start(wanted: ClusterOperationGoal) {
    const goal = goalOf(wanted);
    return (await this.h.call(StartClusterOperation, { ...goal, nodes: [...goal.nodes] })).operation;
  }

  async status() {
    return (await this.h.call(DescribeClusterOperation, {})).operation;
  }

  async cancel(): Promise<void> {
    await this.h.call(CancelClusterOperation, { id: (await this.status())?.id ?? 0 });
  }

  async pass(seconds: number): Promise<void> {
    for (let step = 0; step < 4 * seconds; step++) {
      for (const [id, broker] of this.brokers) {
        if (this.down.has(id)) continue;
        this.#reportDisk(id);
        await this.h.heartbeat(broker, { health: { ...HEALTHY, isDiskFull: this.#isFull(id) } });
      }
      this.h.time.advance(250);
      this.h.commit();
      if (this.copied >= 1) await this.#catchUp();
    }
  }

  #isFull(id: number): boolean {
    return (this.h.disks.get(id)?.space?.usableBytes ?? 1) <= 0;
  }

  #reportDisk(id: number): void {
    const sizeOf = ({ isr, reassignment }: (typeof this.partitions)[number]) =>
      reassignment && !isr.includes(id) ? Math.floor(this.copied * this.partitionBytes) : this.partitionBytes;
    const logs = new Map(
      this.h.image.sortedTopics().map(({ name, partitions }) => {
        const held = partitions.filter(({ replicas }) => replicas.includes(id));
        return [name, new Map(held.map((each) => [each.partition, sizeOf(each)]))];
      }),
    );
    const usedBytes = [...logs.values()].flatMap((sizes) => [...sizes.values()]).reduce((a, b) => a + b, 0);
    const totalBytes = this.capacities.get(id) ?? 1000 * MIB;
    const trashBytes = this.trash.get(id) ?? 0;
    this.h.disks.set(id, {
      logs,
      space: { totalBytes, usableBytes: totalBytes - usedBytes - trashBytes, trashBytes },
    });
  }

  async #catchUp(): Promise<void> {
    for (const partition of this.partitions) {
      const leader = this.brokers.get(partition.leader);
      const joining = targetReplicasOf(partition).filter(
        (id) => this.h.image.isActive(id) && !this.#isFull(id) && !partition.isr.includes(id),
      );
      if (!leader || joining.length === 0) continue;
      const isr = [...partition.isr, ...joining].flatMap((id) => this.brokers.get(id) ?? []);
      await this.h.alterIsrOf(leader, isr, { partition });
    }
  }
}
