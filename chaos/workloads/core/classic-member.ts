import {
  type ClientError,
  type Consumer,
  KafkaError,
  type PartitionOffset,
  string,
  type TopicPartition,
} from '../../../src/client/index.ts';
import type { Api } from '../../../src/core/protocol/api.ts';
import { Heartbeat } from '../../../src/core/protocol/messages/heartbeat.ts';
import { JoinGroup, type JoinGroupResponse } from '../../../src/core/protocol/messages/join-group.ts';
import { LeaveGroup } from '../../../src/core/protocol/messages/leave-group.ts';
import { OffsetCommit } from '../../../src/core/protocol/messages/offset-commit.ts';
import { OffsetFetch } from '../../../src/core/protocol/messages/offset-fetch.ts';
import { SyncGroup } from '../../../src/core/protocol/messages/sync-group.ts';
import {
  readAssignment,
  readSubscription,
  writeAssignment,
  writeSubscription,
} from '../../../src/core/protocol/reading/consumer-protocol.ts';
import type { ClientMachine } from '../client-machine.ts';
import { pollAgain } from '../poll-again.ts';
import { errorIn, kafkaErrorOf, SingleRequests } from '../single-requests.ts';
import type { WorkloadContext } from '../workload.ts';
import { type CommitOutcome, clientErrorOf } from './member-history.ts';
import { MemberProcess } from './member-process.ts';

const SESSION_TIMEOUT_MS = 10_000;
/** A static member keeps its partitions for this long while it is away. */
const STATIC_SESSION_TIMEOUT_MS = 45_000;
const REBALANCE_TIMEOUT_MS = 15_000;
const RETRY_MS = 200;

/** Errors that mean that the member was removed from the group. */
const EXPELLED: ReadonlySet<string> = new Set([
  'UNKNOWN_MEMBER_ID',
  'ILLEGAL_GENERATION',
  'FENCED_INSTANCE_ID',
]);

/** The number of partitions in each group's latest assignment, shared by all its members. */
const assignedCounts = new WeakMap<WorkloadContext, number>();

/** The member's role and partitions in one generation. */
interface Membership {
  readonly isLeader: boolean;
  readonly generationId: number;
  readonly partitions: readonly TopicPartition[];
}

/**
 * A member that uses the classic group protocol with eager rebalancing, like Kafka's older consumers. The
 * group leader assigns partitions evenly. Records are read by a consumer without a group.
 */
export class ClassicMember extends MemberProcess {
  readonly ended: Promise<void>;
  readonly #context: WorkloadContext;
  readonly #requests: SingleRequests;
  readonly #consumer: Consumer<Uint8Array, string>;
  /** For each API, the last request that got no response. It is resent in a later generation. */
  readonly #unanswered = new Map<number, { readonly generationId: number; again(): Promise<unknown> }>();
  #memberId = '';
  #coordinator: string;

  constructor(context: WorkloadContext, client: ClientMachine, group: string, instance: string | null) {
    super(context, client, group, instance);
    this.#context = context;
    this.#requests = new SingleRequests(client);
    this.#coordinator = this.random.pick(context.cluster.bootstrap);
    this.#consumer = client.client().consumer({ value: string, autoOffsetReset: 'earliest' });
    this.ended = this.#run().catch((error: unknown) => void context.recorder.unexpected.push(error as Error));
  }

  async #run(): Promise<void> {
    while (!this.isLeaving) {
      try {
        const membership = await this.#join();
        await this.#begin(membership);
        while (!this.isLeaving && (await this.#pollOnce(membership)));
        this.history.gaveUp(await this.#commit(membership), this.isLeaving);
      } catch (error) {
        const { code } = clientErrorOf(error);
        this.history.lost();
        if (code === 'FENCED_INSTANCE_ID') return;
        if (code === 'UNKNOWN_MEMBER_ID') this.#memberId = '';
        await this.client.sleep(this.random.between(1, RETRY_MS));
      }
    }
    if (this.instance !== null) return;
    const members = [{ memberId: this.#memberId, groupInstanceId: null }];
    await this.#request(LeaveGroup, { groupId: this.group, members }).catch(kafkaErrorOf);
  }

  get #ids() {
    return { groupId: this.group, memberId: this.#memberId, groupInstanceId: this.instance };
  }

  async #join(): Promise<Membership> {
    const { topic } = this.#context;
    const metadata = writeSubscription({
      topics: [topic.name],
      userData: null,
      ownedPartitions: [],
      generationId: -1,
      rackId: null,
    });
    const joined = await this.#request(JoinGroup, {
      ...this.#ids,
      sessionTimeoutMs: this.instance === null ? SESSION_TIMEOUT_MS : STATIC_SESSION_TIMEOUT_MS,
      rebalanceTimeoutMs: REBALANCE_TIMEOUT_MS,
      protocolType: 'consumer',
      protocols: [{ name: 'even', metadata }],
    });
    if (joined.memberId !== '') this.#memberId = joined.memberId;
    throwIf(joined);
    const { generationId, memberId } = joined;
    const assignments = joined.leader === memberId && !joined.skipAssignment ? this.#assign(joined) : [];
    const protocol = { protocolType: null, protocolName: null };
    // With server-side assignment there is no leader, and commits of the previous epoch are valid (KIP-1251).
    const isAlone = joined.leader !== '';
    if (isAlone) await this.#repeat(SyncGroup, generationId);
    const request = { ...this.#ids, ...protocol, generationId, assignments };
    const synced = await this.#requestIn(generationId, SyncGroup, request);
    throwIf(synced);
    if (isAlone) await this.#repeat(OffsetCommit, generationId);
    const partitions = readAssignment(synced.assignment).assignedPartitions.flatMap((each) =>
      each.partitions.map((partition) => ({ topic: each.topic, partition })),
    );
    return { isLeader: joined.leader === memberId, generationId, partitions };
  }

  /** Assigns partitions round-robin. Static members are ordered by instance id. */
  #assign({ members }: JoinGroupResponse) {
    const { topic } = this.#context;
    const count = this.#partitionCount();
    assignedCounts.set(this.#context, count);
    const all = Array.from({ length: count }, (_, partition) => partition);
    const nameOf = ({ groupInstanceId }: (typeof members)[number]) => groupInstanceId ?? '';
    const ranked = members.toSorted((a, b) => nameOf(a).localeCompare(nameOf(b)));
    return ranked.map(({ memberId, metadata }, rank) => {
      const partitions = all.filter((partition) => partition % members.length === rank);
      const [subscribed = topic.name] = readSubscription(metadata).topics;
      const assigned = { assignedPartitions: [{ topic: subscribed, partitions }], userData: null };
      return { memberId, assignment: writeAssignment(assigned, metadata) };
    });
  }

  #partitionCount(): number {
    const { topic, image } = this.#context;
    return image().topicByName(topic.name)?.partitions.length ?? 0;
  }

  /** Assigns the partitions to the consumer and seeks to the committed offsets. */
  async #begin({ generationId, partitions }: Membership): Promise<void> {
    const { image, topic } = this.#context;
    this.history.assigned(partitions, generationId);
    const topicId = image().topicByName(topic.name)?.id ?? '';
    const partitionIndexes = partitions.map(({ partition }) => partition);
    const requested = {
      groupId: this.group,
      memberId: null,
      memberEpoch: -1,
      topics: [{ topicId, partitionIndexes }],
    };
    const { groups } = await this.#request(OffsetFetch, { groups: [requested], requireStable: true });
    const [found] = groups;
    throwIf(found);
    await this.#consumer.assign(partitions);
    for (const { partitionIndex: partition, committedOffset } of found?.topics[0]?.partitions ?? []) {
      const at = { topic: topic.name, partition };
      if (committedOffset < 0) this.#consumer.seekToBeginning([at]);
      else this.#consumer.seek({ ...at, offset: committedOffset });
    }
  }

  /** Polls, sometimes commits, and sends a heartbeat. Returns false if the member must rejoin. */
  async #pollOnce(membership: Membership): Promise<boolean> {
    const { pauseMs } = this.#context;
    const { generationId, partitions } = membership;
    if (partitions.length > 0) this.history.polled(await pollAgain(this.#consumer, pauseMs));
    else await this.client.sleep(pauseMs);
    if (this.random.chance(0.5)) await this.#commit(membership);
    const beat = await this.#request(Heartbeat, { ...this.#ids, generationId }).catch(kafkaErrorOf);
    const error = beat instanceof KafkaError ? beat : errorIn(beat);
    if (error && EXPELLED.has(error.code)) throw error;
    // As in Kafka's consumers, the leader triggers a rebalance when partitions are added.
    if (membership.isLeader && this.#partitionCount() !== assignedCounts.get(this.#context)) return false;
    return error?.code !== 'REBALANCE_IN_PROGRESS';
  }

  #commit({ generationId }: Membership): Promise<CommitOutcome> {
    return this.history.commit((offsets) => this.#send(generationId, offsets));
  }

  #send(
    generationIdOrMemberEpoch: number,
    offsets: readonly PartitionOffset[],
  ): Promise<KafkaError | ClientError | undefined> {
    const { image, topic } = this.#context;
    const partitions = offsets.map(({ partition: partitionIndex, offset: committedOffset }) => ({
      partitionIndex,
      committedOffset,
      committedLeaderEpoch: -1,
      committedMetadata: null,
    }));
    const topics = [{ topicId: image().topicByName(topic.name)?.id ?? '', partitions }];
    const request = { ...this.#ids, generationIdOrMemberEpoch, topics };
    return this.#requestIn(generationIdOrMemberEpoch, OffsetCommit, request).then(
      (response) => errorIn(response.topics[0]?.partitions[0]),
      kafkaErrorOf,
    );
  }

  async #requestIn<Request, Response>(
    generationId: number,
    api: Api<Request, Response>,
    request: Request,
  ): Promise<Response> {
    try {
      return await this.#request(api, request);
    } catch (error) {
      this.#unanswered.set(api.key, { generationId, again: () => this.#request(api, request) });
      throw error;
    }
  }

  /** Resends a request from an earlier generation, as some clients do. The coordinator must reject it. */
  async #repeat({ key }: { readonly key: number }, generationId: number): Promise<void> {
    const request = this.#unanswered.get(key);
    this.#unanswered.delete(key);
    if (request && request.generationId !== generationId) await request.again().catch(kafkaErrorOf);
  }

  /** Sends a request to the presumed coordinator. After a failure, the next request goes to a random node. */
  async #request<Request, Response>(api: Api<Request, Response>, request: Request): Promise<Response> {
    const url = this.#coordinator;
    const timeoutMs = api.key === JoinGroup.key ? 2 * REBALANCE_TIMEOUT_MS : undefined;
    try {
      const response = await this.#requests.send(url, api, request, timeoutMs);
      const { errorCode } = response as { readonly errorCode?: number };
      if (errorIn({ errorCode: errorCode ?? 0 })?.code === 'NOT_COORDINATOR') this.#look();
      return response;
    } catch (error) {
      this.#look();
      throw error;
    }
  }

  #look(): void {
    this.#coordinator = this.random.pick(this.#context.cluster.bootstrap);
  }
}

function throwIf(response: { readonly errorCode: number } | undefined): void {
  const error = errorIn(response);
  if (error) throw error;
}
