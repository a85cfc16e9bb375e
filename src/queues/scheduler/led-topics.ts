/** Keeps a state for each one-partition topic of a kind, for as long as this node leads it in one leader epoch. */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import type { Isolation } from '../../core/platform/isolation.ts';
import type { Clock, Logger, Meter, Timer, Timers } from '../../core/platform/ports.ts';
import { onJobTimeAdvanced } from '../../core/platform/time/job-time.ts';
import type { Partition } from '../../core/storage/replication/partition.ts';
import type { ReplicaManager } from '../../core/storage/replication/replica-manager.ts';

interface Host {
  readonly nodeId: number;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter: Meter;
  readonly replicas: Pick<ReplicaManager, 'partition'>;
  image(): MetadataImage;
}

interface TopicKind<State> {
  readonly tickMs: number;
  includes(topic: TopicImage): boolean;
  /** Returns undefined if the partition is not ready to lead yet. */
  open(topic: TopicImage, partition: Partition): State | undefined;
  isCurrent(state: State, leader: Partition['led']): boolean;
  close(state: State): void;
  /** Runs every `tickMs` while a topic is assigned, and when a test advances the job time. */
  tick(): void;
}

export class LedTopics<State> {
  readonly #host: Host;
  readonly #kind: TopicKind<State>;
  readonly #assigned = new Map<string, State | undefined>();
  readonly #stopListening: () => void;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(host: Host, kind: TopicKind<State>) {
    this.#host = host;
    this.#kind = kind;
    this.#stopListening = onJobTimeAdvanced(host.clock, () => this.#tick());
  }

  /** The topics that the metadata assigns to this node, by id, as of their last `sync`. The value is set once it leads. */
  get assigned(): ReadonlyMap<string, State | undefined> {
    return this.#assigned;
  }

  /** Returns the state for the current leader epoch, and closes that of an earlier one. */
  sync(topicId: string): State | undefined {
    const [host, kind] = [this.#host, this.#kind];
    const topic = host.image().topics.get(topicId);
    const isAssigned =
      !this.#isClosed && topic && kind.includes(topic) && topic.partitions[0]?.leader === host.nodeId;
    const partition = isAssigned ? host.replicas.partition(topicId, 0) : undefined;
    let state = this.#assigned.get(topicId);
    if (state && !kind.isCurrent(state, partition?.led)) {
      kind.close(state);
      state = undefined;
    }
    if (!isAssigned) {
      this.#assigned.delete(topicId);
      return undefined;
    }
    state ??= partition && kind.open(topic, partition);
    this.#assigned.set(topicId, state);
    this.#scheduleTick();
    return state;
  }

  /** After a failed assertion, closes the state of a topic, so that the next `sync` loads it from the log. */
  isolationOf(topicId: string, state: Isolation['state']): Isolation {
    const names = () => ({ topic: this.#host.image().topics.get(topicId)?.name });
    const discard = () => {
      const broken = this.#assigned.get(topicId);
      if (!broken) return;
      this.#assigned.set(topicId, undefined);
      this.#kind.close(broken);
    };
    return { ports: this.#host, state, names, discard };
  }

  close(): void {
    this.#isClosed = true;
    this.#stopListening();
    this.#cancelTick();
    for (const topicId of this.#assigned.keys()) this.sync(topicId);
  }

  #tick(): void {
    this.#cancelTick();
    this.#kind.tick();
    if (this.#assigned.size > 0) this.#scheduleTick();
  }

  #scheduleTick(): void {
    this.#timer ??= this.#host.timers.set(this.#kind.tickMs, () => this.#tick());
  }

  #cancelTick(): void {
    if (this.#timer) this.#host.timers.clear(this.#timer);
    this.#timer = undefined;
  }
}
