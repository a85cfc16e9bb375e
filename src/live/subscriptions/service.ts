/**
 * The subscriptions layer pushes records to readers. A reader at the end of a partition is live: `tails.ts` reads
 * new records once, and `feed.ts` fans them out. Any other reader has a cursor, which `replay.ts` serves from the
 * log, or `lookups.ts` through the key index. The layer knows nothing of sockets, principals or quotas; `handlers/subscribers.ts` adds them.
 */

import type { TopicImage } from '../../core/cluster/metadata/image.ts';
import type { Sample, Timer } from '../../core/platform/ports.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { PUSH_KEEPALIVE_MS } from '../../core/protocol/messages/subscribe.ts';
import { type AwaitedTopic, isStatusTopic } from '../../queues/metadata/queue-topics.ts';
import { Delivery } from './delivery.ts';
import type { KeyFilter } from './filter-index.ts';
import { Leaders, type SubscriptionHost } from './leaders.ts';
import { SUBSCRIPTION_METRICS } from './metrics.ts';
import { Replay } from './replay.ts';
import { Slices } from './slices.ts';
import { type Start, SubscribedTopic } from './subscribed-topic.ts';
import type { Outlet, Subscription } from './subscription.ts';
import { Tails } from './tails.ts';

/** The interval of the one timer that serves all readers. */
const TICK_MS = 1000;
/** The progress reports per topic and tick. With more filtered readers, each gets its report less often. */
const REPORTS_PER_TICK = 500;
/** Encoding this many positions costs about as much as sending a message. */
const POSITIONS_PER_REPORT = 16;

const READ_UNCOMMITTED = 0;

/** The name is included because an awaited topic has the id of its queue's main topic. */
const keyOf = ({ id, name }: TopicImage, isolationLevel: number) => `${id} ${name} ${isolationLevel}`;

const unavailable = (why: string) =>
  new KafkaError('BROKER_NOT_AVAILABLE', `this node ${why}; subscribe at another node`);

export class SubscriptionService {
  /** Runs work that concerns many readers. */
  readonly slices: Slices;
  readonly #host: SubscriptionHost;
  readonly #leaders: Leaders;
  readonly #replay: Replay;
  readonly #tails: Tails;
  readonly #topics = new Map<string, SubscribedTopic>();
  #timer: Timer | undefined;
  #ticks = 0;
  #isClosed = false;

  constructor(host: SubscriptionHost) {
    this.#host = host;
    this.slices = new Slices(host.timers);
    this.#leaders = new Leaders(host);
    this.#replay = new Replay(host, this.#leaders);
    this.#tails = new Tails(host, this.#leaders);
    host.meter?.onScrape((sample) => this.#sample(sample));
  }

  /** @throws KafkaError if this node's metadata may be stale, so that it must not accept subscriptions */
  checkAvailable(): void {
    if (this.#isClosed || this.#host.isFenced())
      throw unavailable('is starting, stopping, fenced or cut off');
  }

  /** Opens a subscription. The outlet is first used in a later event loop iteration. */
  open(
    image: TopicImage | AwaitedTopic,
    start: Start,
    filter: KeyFilter | undefined,
    outlet: Outlet,
  ): Subscription {
    const { timers } = this.#host;
    // Statuses are never transactional, so an open transaction with a command must not hold them back.
    const isolationLevel =
      'isAwaited' in image || isStatusTopic(image) ? READ_UNCOMMITTED : start.isolationLevel;
    const key = keyOf(image, isolationLevel);
    const topic =
      this.#topics.get(key) ??
      new SubscribedTopic(image, isolationLevel, {
        timers,
        slices: this.slices,
        replay: this.#replay,
        tails: this.#tails,
      });
    this.#topics.set(key, topic);
    this.#timer ??= timers.set(TICK_MS, () => this.#tick());
    return topic.add(start, filter, outlet);
  }

  /** Call it after each change of the topics in the metadata image. */
  onTopicsChanged(): void {
    for (const [key, topic] of this.#topics) {
      const image = this.#host.image().topics.get(topic.id);
      if (image && topic.isAwaited) this.#checkCreated(key, topic);
      else if (image) topic.update(image);
      else
        this.slices.run(
          closing(
            topic.subscriptions,
            new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `topic ${topic.name} was deleted`),
          ),
        );
    }
  }

  close(): void {
    this.#isClosed = true;
    if (this.#timer) this.#host.timers.clear(this.#timer);
    const error = unavailable('is stopping');
    for (const { subscriptions } of this.#topics.values())
      for (const subscription of subscriptions) subscription.close(error);
  }

  #checkCreated(key: string, topic: SubscribedTopic): void {
    const created = this.#host.image().topicByName(topic.name);
    if (!created) return;
    if (!isStatusTopic(created)) {
      // A program has taken the name for a topic of its own, to which the readers' isolation levels apply.
      const error = new KafkaError(
        'REBALANCE_IN_PROGRESS',
        `topic ${topic.name} was created; subscribe again`,
      );
      this.slices.run(closing(topic.subscriptions, error));
      return;
    }
    this.#topics.delete(key);
    this.#topics.set(keyOf(created, topic.isolationLevel), topic);
    topic.onCreated(created);
  }

  #tick(): void {
    this.#ticks++;
    const unreachable = this.#leaders.takeUnreachable();
    for (const [key, topic] of this.#topics) {
      if (this.#host.isFenced())
        this.slices.run(closing(topic.subscriptions, unavailable('is fenced or cut off')));
      for (const leaderId of unreachable) this.#closeReadersOf(topic, leaderId);
      if (topic.subscriptions.size === 0) this.#topics.delete(key);
      else this.slices.run(this.#report(topic));
    }
    this.#timer = this.#topics.size > 0 ? this.#host.timers.set(TICK_MS, () => this.#tick()) : undefined;
  }

  /** Sends the progress reports, log start offsets and keepalives that are due. */
  *#report(topic: SubscribedTopic): Generator<void> {
    const keepalive = new Delivery([]);
    let cost = 0;
    for (const { group, listed } of topic.subscriptions)
      if (group) cost += Math.ceil((listed ?? topic.feeds).size / POSITIONS_PER_REPORT);
    const period = Math.ceil(cost / REPORTS_PER_TICK);
    let turn = this.#ticks;
    for (const subscription of topic.subscriptions) {
      subscription.quietMs += TICK_MS;
      const isDue = subscription.group && turn++ % period === 0;
      if (isDue) topic.reportProgress(subscription);
      const hasExpired = subscription.isTable && subscription.expiredAt < topic.expiryCount;
      if (hasExpired) topic.reportExpiry(subscription);
      const isQuiet = subscription.quietMs >= PUSH_KEEPALIVE_MS;
      if (isQuiet) subscription.offer(keepalive);
      if (isDue || hasExpired || isQuiet) yield;
    }
  }

  #closeReadersOf(topic: SubscribedTopic, leaderId: number): void {
    const led = [...topic.feeds.values()].filter((feed) => this.#leaders.of(feed) === leaderId);
    const error = unavailable(`cannot reach node ${leaderId}`);
    const readers = [...topic.subscriptions].filter(({ listed }) =>
      led.some(({ partition }) => listed?.has(partition) ?? true),
    );
    this.slices.run(closing(readers, error));
  }

  #sample(sample: Sample): void {
    const counts = { live: 0, behind: 0 };
    for (const { subscriptions, isAwaited } of this.#topics.values())
      for (const { cursors } of subscriptions) counts[isAwaited || cursors.size === 0 ? 'live' : 'behind']++;
    for (const [state, count] of Object.entries(counts)) sample(SUBSCRIPTION_METRICS.open, count, state);
  }
}

function* closing(subscriptions: Iterable<Subscription>, error: KafkaError): Generator<void> {
  for (const subscription of [...subscriptions]) yield subscription.close(error);
}
