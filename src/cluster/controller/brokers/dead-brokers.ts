/**
 * Replaces the replicas of brokers that have been down for `dead.broker.replacement.ms`. It only starts ordinary
 * reassignments, which remove a replica once all target replicas are in sync. So a broker that returns and a change
 * of the controller need no further rules.
 */

import { ALL_BROKERS, brokerConfigIn, isCordoned, REPLACEMENT_DELAY } from '../../metadata/broker-configs.ts';
import {
  type BrokerImage,
  type MetadataImage,
  NO_LEADER,
  type PartitionImage,
  targetReplicasOf,
} from '../../metadata/image.ts';
import type { RecordOf } from '../../metadata/records.ts';
import { Draft } from '../draft.ts';
import { reassign } from '../partitions/reassignments.ts';
import { attempt } from '../responses.ts';
import type { BrokerSessions } from './sessions.ts';

/** A review visits every partition, so it does not run at every tick. */
const REVIEW_MS = 1_000;
/** Few partitions move at once, so that a broker that returns keeps the others. */
const MOVING_MAX = 20;

export class DeadBrokers {
  readonly #sessions: BrokerSessions;
  /**
   * The time since which this controller has seen each broker down. Any change of a broker's registration restarts
   * the wait, and so does a new controller, which cannot know what happened before it.
   */
  #downSinceMs = new Map<BrokerImage, number>();
  #dead: readonly number[] = [];
  #nextReviewMs = 0;

  constructor(sessions: BrokerSessions) {
    this.#sessions = sessions;
  }

  /** The brokers whose replicas are due to be replaced. */
  get ids(): readonly number[] {
    return this.#dead;
  }

  review(image: MetadataImage): Draft {
    const draft = new Draft(image);
    const { nowMs } = this.#sessions;
    if (nowMs < this.#nextReviewMs) return draft;
    this.#nextReviewMs = nowMs + REVIEW_MS;
    // A broker that is starting is fenced too, but sends heartbeats.
    const down = image.sortedBrokers().filter(({ id, fenced }) => fenced && !this.#sessions.isLive(id));
    this.#downSinceMs = new Map(down.map((broker) => [broker, this.#downSinceMs.get(broker) ?? nowMs]));
    const delayMs = Number(brokerConfigIn(image, ALL_BROKERS, REPLACEMENT_DELAY) ?? 0);
    this.#dead = [...this.#downSinceMs]
      .filter(([, sinceMs]) => delayMs > 0 && nowMs - sinceMs >= delayMs)
      .map(([{ id }]) => id);
    if (this.#dead.length === 0) return draft;
    draft.pushAll(replacements(image, this.#dead));
    const fields = { brokerIds: this.#dead, partitions: draft.records.length, delayMs };
    if (draft.records.length > 0) draft.note(fields, 'Replacing the replicas of dead brokers', 'warn');
    return draft;
  }
}

function replacements(image: MetadataImage, dead: readonly number[]): RecordOf<'Partition'>[] {
  const usable = image
    .sortedBrokers()
    .filter(({ id }) => image.isActive(id) && !image.isDegraded(id) && !isCordoned(image, id));
  const topics = image.sortedTopics();
  const loads = new Map<number, number>();
  let moving = 0;
  for (const { partitions } of topics)
    for (const partition of partitions) {
      for (const id of targetReplicasOf(partition)) loads.set(id, (loads.get(id) ?? 0) + 1);
      // An operator's moves of healthy partitions must not delay the repair.
      if (partition.replicas.some((id) => dead.includes(id)) && isCopying(partition, usable)) moving++;
    }
  const records: RecordOf<'Partition'>[] = [];
  for (const topic of topics)
    for (const partition of topic.partitions) {
      if (moving + records.length >= MOVING_MAX) return records;
      const before = targetReplicasOf(partition);
      const replaced = before.find((id) => dead.includes(id));
      // A partition without a leader has no source for a copy, and must wait for its replicas.
      if (replaced === undefined || partition.leader === NO_LEADER) continue;
      const kept = before.flatMap((id) => (dead.includes(id) ? [] : (image.broker(id) ?? [])));
      const spare = bestSpare(usable, kept, loads);
      if (spare === undefined) continue;
      loads.set(spare, (loads.get(spare) ?? 0) + 1);
      const target = before.map((id) => (id === replaced ? spare : id));
      // A change of a move in progress is rejected while it would leave too few replicas in sync.
      attempt(() => {
        const record = reassign(image, topic, partition, target);
        if (record) records.push(record);
      });
    }
  return records;
}

/** A move that waits for a broker or a leader copies nothing, and must not hold up the others. */
function isCopying({ reassignment, isr, leader }: PartitionImage, usable: readonly BrokerImage[]): boolean {
  if (!reassignment || leader === NO_LEADER) return false;
  return usable.some(({ id }) => reassignment.target.includes(id) && !isr.includes(id));
}

/** Prefers another rack, and then the fewest replicas. A second copy on one machine would only hide the risk. */
function bestSpare(
  usable: readonly BrokerImage[],
  kept: readonly BrokerImage[],
  loads: ReadonlyMap<number, number>,
): number | undefined {
  const inRack = ({ rack }: BrokerImage): BrokerImage[] => kept.filter((other) => other.rack === rack);
  const isApart = (broker: BrokerImage): boolean =>
    inRack(broker).every(
      ({ id, machine }) => id !== broker.id && (machine === null || machine !== broker.machine),
    );
  const loadOf = ({ id }: BrokerImage): number => loads.get(id) ?? 0;
  return usable
    .filter(isApart)
    .sort((a, b) => inRack(a).length - inRack(b).length || loadOf(a) - loadOf(b))[0]?.id;
}
