/** Finds the brokers that have been down for `dead.broker.replacement.ms`, and those that have returned and stayed healthy. */

import { ifRunning } from '../../../protocol/scaling/operation.ts';
import { ALL_BROKERS, brokerConfigIn, REPLACEMENT_DELAY } from '../../metadata/broker-configs.ts';
import type { BrokerImage, MetadataImage } from '../../metadata/image.ts';
import type { BrokerSessions } from './sessions.ts';

/** A broker that has returned gets replicas back once it has been healthy for this long, or for the delay if shorter. */
const RETURNED_MS_MAX = 60_000;

export class DeadBrokers {
  readonly #sessions: BrokerSessions;
  /**
   * The time since which this controller has seen each broker down, or healthy. Any change of a broker's registration
   * restarts the wait, and so does a new controller, which cannot know what happened before it.
   */
  #sinceMs = new Map<BrokerImage, number>();
  #dead: readonly number[] = [];
  #steady: readonly number[] = [];

  constructor(sessions: BrokerSessions) {
    this.#sessions = sessions;
  }

  /** The brokers whose replicas are due to be replaced. */
  get ids(): readonly number[] {
    return this.#dead;
  }

  /** The brokers that may get their replicas back. */
  get steadyIds(): readonly number[] {
    return this.#steady;
  }

  restartWait(): void {
    this.#sinceMs.clear();
  }

  review(image: MetadataImage): void {
    const { nowMs } = this.#sessions;
    const brokers = image.sortedBrokers();
    // A broker that is starting is fenced too, but sends heartbeats.
    const down = brokers.filter(({ id, fenced }) => fenced && !this.#sessions.isLive(id));
    const healthy = brokers.filter(({ id }) => image.isActive(id) && !image.isDegraded(id));
    this.#sinceMs = new Map(
      [...down, ...healthy].map((broker) => [broker, this.#sinceMs.get(broker) ?? nowMs]),
    );
    const delayMs = Number(brokerConfigIn(image, ALL_BROKERS, REPLACEMENT_DELAY) ?? 0);
    const hasLasted = (broker: BrokerImage, ms: number) => nowMs - (this.#sinceMs.get(broker) ?? nowMs) >= ms;
    const known = ifRunning(image.operation)?.dead ?? [];
    const idsOf = (found: readonly BrokerImage[]) => (delayMs > 0 ? found.map(({ id }) => id) : []);
    this.#dead = idsOf(
      brokers.filter((each) => each.fenced && (known.includes(each.id) || hasLasted(each, delayMs))),
    );
    this.#steady = idsOf(healthy.filter((each) => hasLasted(each, Math.min(delayMs, RETURNED_MS_MAX))));
  }
}
