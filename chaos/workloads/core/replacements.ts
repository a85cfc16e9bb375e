import { REPLACEMENT_DELAY } from '../../../src/core/cluster/metadata/broker-configs.ts';
import { type MetadataImage, NO_LEADER, targetReplicasOf } from '../../../src/core/cluster/metadata/image.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../workload.ts';

const DELAY_MS = 4_000;
/** The controller starts to wait when it proposes the fence, which commits later. */
const COMMIT_MS_MAX = 1_000;
/** The time without a change of any broker after which every replacement must be complete. */
const REPLACED_WITHIN_MS = 20_000;

/**
 * Lets the cluster replace the replicas of dead brokers, and checks that it does so neither early nor never. It
 * cannot run beside `moves`.
 */
export const replacements: WorkloadKind = {
  name: 'replacements',
  pausesMs: [100],
  start: (context) => new Replacements(context),
};

class Replacements implements Workload {
  readonly #loop: ActionLoop;
  readonly #fencedMs = new Map<number, number>();
  #image: MetadataImage;
  #changedMs = 0;

  constructor(context: WorkloadContext) {
    const { world, image } = context;
    const machine = context.machine('replacements');
    const admin = machine.client().admin({ timeoutMs: 10_000 });
    this.#image = image();
    world.onAfterEvent.push(() => this.#checkNotEarly(image(), world.nowMs));
    let isEnabled = false;
    this.#loop = new ActionLoop(context, machine, async () => {
      if (isEnabled) return this.#checkNotLate(world.nowMs);
      await admin.alterConfigs({ broker: 'all' }, { [REPLACEMENT_DELAY]: DELAY_MS });
      this.#changedMs = world.nowMs;
      isEnabled = true;
    });
  }

  stop(): void {
    this.#loop.stop();
  }

  waitingFor(): string[] {
    return this.#loop.isBusy ? ['a config change waits for a response'] : [];
  }

  #checkNotEarly(after: MetadataImage, nowMs: number): void {
    const before = this.#image;
    if (before === after) return;
    this.#image = after;
    if (before.brokers !== after.brokers) this.#changedMs = nowMs;
    for (const { id: topicId, name, partitions } of before.topics.values())
      for (const was of partitions) {
        const target = targetReplicasOf(after.partition(topicId, was.partition) ?? was);
        for (const id of targetReplicasOf(was).filter((each) => !target.includes(each))) {
          const downMs = nowMs - (this.#fencedMs.get(id) ?? nowMs);
          if (downMs < DELAY_MS - COMMIT_MS_MAX)
            throw new InvariantViolation('replica replaced early', `${name} on ${id}, after ${downMs} ms`);
        }
      }
    for (const { id, fenced } of after.brokers.values())
      if (!fenced) this.#fencedMs.delete(id);
      else if (!this.#fencedMs.has(id)) this.#fencedMs.set(id, nowMs);
  }

  #checkNotLate(nowMs: number): void {
    if (nowMs - this.#changedMs < REPLACED_WITHIN_MS) return;
    const image = this.#image;
    const healthy = image.sortedBrokers().filter(({ id }) => image.isActive(id) && !image.isDegraded(id));
    for (const { name, partitions } of image.topics.values())
      for (const partition of partitions) {
        const canMove =
          partition.leader !== NO_LEADER && healthy.length >= targetReplicasOf(partition).length;
        const isHeldUp = targetReplicasOf(partition).some((id) => image.isActive(id) && image.isDegraded(id));
        if (canMove && !isHeldUp && partition.replicas.some((id) => this.#fencedMs.has(id)))
          throw new InvariantViolation('dead replica not replaced', `${name}: ${JSON.stringify(partition)}`);
      }
  }
}
