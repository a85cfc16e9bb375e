import type { FetchRequest, FetchResponse } from '../../../protocol/messages/fetch.ts';
import type { Complete } from '../../../protocol/schema.ts';

type RequestedTopic = Complete<FetchRequest>['topics'][number];
type RequestedPartition = RequestedTopic['partitions'][number];
type FetchedTopic = FetchResponse['responses'][number];
type FetchedPartition = FetchedTopic['partitions'][number];
type Offsets = Pick<FetchedPartition, 'highWatermark' | 'lastStableOffset' | 'logStartOffset'>;

interface SessionPartition {
  readonly topic: string;
  readonly topicId: string;
  requested: RequestedPartition;
  /** The offsets last sent to the client. Undefined before the first response and after an error. */
  reported: Offsets | undefined;
}

/** The fields of a fetch that change a session. */
export type SessionChange = Pick<Complete<FetchRequest>, 'topics' | 'forgottenTopicsData'>;

const EPOCH_MAX = 0x7fff_ffff;

/** The partitions that a client fetches from this broker, and the offsets last reported for each. */
export class FetchSession {
  readonly id: number;
  /** True if the session identifies topics by id instead of by name. All of its fetches must do the same. */
  readonly usesTopicIds: boolean;
  /**
   * The principal that created the session. Session ids are easy to guess, so no other principal may use or
   * close the session.
   */
  readonly owner: string;
  readonly createdAtMs: number;
  usedAtMs: number;
  /** The session epoch that the client's next fetch must carry. */
  epoch = 1;
  /** The session's partitions, in the order in which they are read. */
  readonly #cached = new Map<string, SessionPartition>();

  constructor(id: number, usesTopicIds: boolean, nowMs: number, owner: string) {
    this.owner = owner;
    this.id = id;
    this.usesTopicIds = usesTopicIds;
    this.createdAtMs = nowMs;
    this.usedAtMs = nowMs;
  }

  get size(): number {
    return this.#cached.size;
  }

  /** Every partition of the session, in the form of a request. */
  topics(): RequestedTopic[] {
    const topics: RequestedTopic[] = [];
    for (const { topic, topicId, requested } of this.#cached.values()) {
      const last = topics.at(-1);
      if (last?.topicId === topicId && last.topic === topic) last.partitions.push(requested);
      else topics.push({ topic, topicId, partitions: [requested] });
    }
    return topics;
  }

  update({ topics, forgottenTopicsData }: SessionChange): void {
    for (const { topic, topicId, partitions } of topics) {
      for (const requested of partitions) {
        const key = keyOf(topic, topicId, requested.partition);
        const known = this.#cached.get(key);
        if (known) known.requested = requested;
        else this.#cached.set(key, { topic, topicId, requested, reported: undefined });
      }
    }
    for (const { topic, topicId, partitions } of forgottenTopicsData)
      for (const partition of partitions) this.#cached.delete(keyOf(topic, topicId, partition));
  }

  advance(): void {
    this.epoch = this.epoch === EPOCH_MAX ? 1 : this.epoch + 1;
  }

  /** Returns only the partitions that changed since the last response, and records them as reported. */
  changedIn(responses: readonly FetchedTopic[]): FetchedTopic[] {
    return responses.flatMap((topic) => {
      const partitions = topic.partitions.filter((fetched) => this.#hasChanged(topic, fetched));
      return partitions.length > 0 ? [{ ...topic, partitions }] : [];
    });
  }

  #hasChanged({ topic, topicId }: FetchedTopic, fetched: FetchedPartition): boolean {
    const key = keyOf(topic, topicId, fetched.partitionIndex);
    const cached = this.#cached.get(key);
    if (!cached) return true;
    const { highWatermark, lastStableOffset, logStartOffset } = fetched;
    const { reported } = cached;
    const isKnown =
      reported?.highWatermark === highWatermark &&
      reported.lastStableOffset === lastStableOffset &&
      reported.logStartOffset === logStartOffset;
    if (fetched.errorCode !== 0) cached.reported = undefined;
    else if (!isKnown) cached.reported = { highWatermark, lastStableOffset, logStartOffset };
    if (fetched.records.length > 0) {
      // Responses are limited in size, so a partition that returned records moves to the end for fairness.
      this.#cached.delete(key);
      this.#cached.set(key, cached);
    }
    return !isKnown || mustReport(fetched);
  }
}

/**
 * True if a partition must be reported even with unchanged offsets: it has records, an error, a preferred
 * read replica or a diverging epoch.
 */
export function mustReport(fetched: FetchedPartition): boolean {
  const { errorCode, records, preferredReadReplica, divergingEpoch } = fetched;
  return errorCode !== 0 || records.length > 0 || preferredReadReplica >= 0 || divergingEpoch.epoch >= 0;
}

/**
 * Returns a partition's key in the session, which must be the same for a request and its response. The topic
 * name is preferred to the id, because a request that has only the name gets a response with both.
 */
function keyOf(topic: string | undefined, topicId: string, partition: number): string {
  return `${topic || topicId} ${partition}`;
}
