/**
 * The coordinator layer manages groups and committed offsets on the active controller. Start with `core.ts`,
 * which holds the protocol logic and does no I/O. This shell writes the core's records to the metadata log
 * and responds once they are committed. The layer may import metadata/, protocol/ and the interfaces of
 * platform/.
 *
 * A deposed coordinator can only return errors, because every successful response waits for the quorum to
 * commit its records or to confirm this node's leadership. A stale error is safe: at worst, the member
 * releases its partitions.
 */

import type { MetadataImage } from '../metadata/image.ts';
import type { MetadataRecord } from '../metadata/records.ts';
import { silentMeter } from '../platform/metrics/silent-meter.ts';
import type { Clock, Counter, Logger, Random, Timer, Timers } from '../platform/ports.ts';
import type { Api, RequestOf, ResponseOf } from '../protocol/api.ts';
import { ERROR_CODE, KafkaError } from '../protocol/errors.ts';
import { ConsumerGroupDescribe } from '../protocol/messages/consumer-group-describe.ts';
import { ConsumerGroupHeartbeat } from '../protocol/messages/consumer-group-heartbeat.ts';
import { DeleteGroups } from '../protocol/messages/delete-groups.ts';
import { DescribeGroups } from '../protocol/messages/describe-groups.ts';
import { Heartbeat } from '../protocol/messages/heartbeat.ts';
import { JoinGroup } from '../protocol/messages/join-group.ts';
import { LeaveGroup } from '../protocol/messages/leave-group.ts';
import { ListGroups } from '../protocol/messages/list-groups.ts';
import { OffsetCommit } from '../protocol/messages/offset-commit.ts';
import { OffsetDelete } from '../protocol/messages/offset-delete.ts';
import { OffsetFetch } from '../protocol/messages/offset-fetch.ts';
import { StreamsGroupHeartbeat } from '../protocol/messages/streams-group-heartbeat.ts';
import { SyncGroup } from '../protocol/messages/sync-group.ts';
import type { TxnOffsetCommit } from '../protocol/messages/txn-offset-commit.ts';
import { rejectionFor } from '../protocol/rejection.ts';
import { uuidFrom } from '../protocol/uuid.ts';
import type { Answer } from './classic/answers.ts';
import type { Phase } from './classic/classic-group.ts';
import type { Outcome } from './classic/classic-groups.ts';
import type { Joining } from './classic/joining.ts';
import { reasonOf, rebalancesIn } from './consumer/rebalances.ts';
import type { Predecessor } from './consumer/sessions.ts';
import { GroupCoordinatorCore } from './core.ts';
import type { ClientInfo, Now } from './decision.ts';
import { decideDeleteGroups, decideDeleteOffsets } from './deletion.ts';
import { describeClassicGroup, describeGroup, listGroups } from './describe.ts';
import { GroupLog, type MetadataLog } from './group-log.ts';
import { LimitError, LimitRejections } from './limit-errors.ts';
import { GROUP_LIMITS, type GroupLimits } from './limits.ts';
import { COORDINATOR_METRICS } from './metrics.ts';
import { expiredOffsets, fetchOffsets, nextGroups } from './offsets.ts';
import type { GroupCoordinatorOptions } from './options.ts';
import { SteppedJobs } from './stepped-jobs.ts';
import { sampleGroups } from './usage.ts';
import { groupIsFull } from './validate.ts';
import { WaitingRequests } from './waiting-requests.ts';

const UUID_BYTES = 16;

type Handles<A> = (request: RequestOf<A>) => Promise<ResponseOf<A>>;

/**
 * The group coordinator. Unless this node is the active controller, every request fails with NOT_COORDINATOR.
 */
export class GroupCoordinator {
  readonly #log: MetadataLog;
  readonly #clock: Clock;
  readonly #timers: Timers;
  readonly #random: Random;
  readonly #logger: Logger;
  readonly #limits: GroupLimits;
  readonly #core: GroupCoordinatorCore;
  readonly #rebalances: Counter;
  readonly #evictions: Counter;
  readonly #rejections: LimitRejections;
  readonly #listings: SteppedJobs;
  readonly #waiting = new WaitingRequests();
  /** Set while this node is the active controller; new for each term, so that nothing leaks between terms. */
  #active: GroupLog | undefined;
  #timer: Timer | undefined;
  #nextExpiryMs = 0;
  /** The groups that the current pass has yet to check for expired offsets. */
  #expiring: Iterator<string> | undefined;

  constructor(options: GroupCoordinatorOptions) {
    this.#log = options.log;
    this.#clock = options.clock;
    this.#timers = options.timers;
    this.#random = options.random;
    this.#logger = options.logger;
    this.#limits = { ...GROUP_LIMITS, ...options.limits };
    this.#core = new GroupCoordinatorCore(this.#limits, options.mayKnow);
    const meter = options.meter ?? silentMeter;
    this.#rebalances = meter.counter(COORDINATOR_METRICS.rebalances);
    this.#evictions = meter.counter(COORDINATOR_METRICS.evictions);
    this.#listings = new SteppedJobs(options.timers);
    this.#rejections = new LimitRejections(options);
    meter.onScrape((sample) => {
      if (this.#active) sampleGroups(this.#active.image(), this.#limits, sample);
    });
  }

  /** Activates the coordinator. The controller's image must already contain all entries of earlier terms. */
  onLeader(predecessor: Predecessor = 'unknown'): void {
    this.onNotLeader();
    const active = new GroupLog(this.#log, this.#limits.commitsPendingMax);
    this.#active = active;
    const now = this.#now();
    this.#core.reset(active.image(), now, predecessor);
    this.#nextExpiryMs = now.monotonicMs;
    this.#logger.info({ groups: active.image().groups.size, predecessor }, 'Group coordinator took over');
    this.#schedule(active);
  }

  /** Deactivates the coordinator after a loss of leadership or at shutdown. Safe to call at any time. */
  onNotLeader(): void {
    if (this.#timer) this.#timers.clear(this.#timer);
    this.#timer = undefined;
    this.#active?.close();
    this.#active = undefined;
    this.#expiring = undefined;
    this.#waiting.refuseAll(new KafkaError('NOT_COORDINATOR'));
  }

  /** Handles ConsumerGroupHeartbeat, which members also use to join and leave. */
  heartbeat(
    request: RequestOf<typeof ConsumerGroupHeartbeat>,
    client: ClientInfo,
  ): Promise<ResponseOf<typeof ConsumerGroupHeartbeat>> {
    return this.#decide(ConsumerGroupHeartbeat, request, async (active) => {
      // In version 0 of the request, the coordinator generates the id of a joining member (KIP-1082).
      const named = { ...request, memberId: request.memberId || this.#newMemberId() };
      const decision = this.#core.heartbeat(active.image(), named, client, this.#now());
      return await this.#advance(active, named, decision);
    });
  }

  /** Handles StreamsGroupHeartbeat. */
  streamsHeartbeat(
    request: RequestOf<typeof StreamsGroupHeartbeat>,
    client: ClientInfo,
  ): Promise<ResponseOf<typeof StreamsGroupHeartbeat>> {
    return this.#decide(StreamsGroupHeartbeat, request, async (active) => {
      const decision = this.#core.streamsHeartbeat(active.image(), request, client, this.#now());
      return await this.#advance(active, request, { ...decision, answers: [] });
    });
  }

  async #advance<Reply extends { readonly memberEpoch: number }>(
    active: GroupLog,
    {
      groupId,
      memberId,
      memberEpoch,
    }: RequestOf<typeof ConsumerGroupHeartbeat | typeof StreamsGroupHeartbeat>,
    decision: Outcome & { readonly reply: Reply },
  ): Promise<Reply> {
    const { records, reply } = decision;
    await this.#carryOut(active, groupId, decision, { memberId, reason: reasonOf(memberEpoch) });
    if (records.length > 0) {
      const epochs = { askedEpoch: memberEpoch, memberEpoch: reply.memberEpoch };
      this.#logger.debug({ groupId, memberId, ...epochs, records: records.length }, 'Group member advanced');
    }
    return reply;
  }

  /** Called when a member's heartbeat connection closes, which suggests that its process has exited. */
  memberDisconnected(groupId: string, memberId: string, connectionId: number): void {
    this.#core.disconnected(groupId, memberId, connectionId, this.#now());
  }

  /** Resolves once all members of the group have joined. */
  join(joining: Omit<Joining, 'newMemberId'>): Promise<ResponseOf<typeof JoinGroup>> {
    const { request, client } = joining;
    const newMemberId = this.#newMemberId(request.groupInstanceId ?? client.clientId);
    return this.#decide(JoinGroup, request, (active) => {
      const outcome = this.#core.join(active.image(), { ...joining, newMemberId }, this.#now());
      if (outcome.answers.some(({ response }) => response.errorCode === ERROR_CODE.GROUP_MAX_SIZE_REACHED))
        this.#rejections.report(groupIsFull(this.#limits), { api: JoinGroup.name, groupId: request.groupId });
      const answered = this.#waiting.add(request);
      this.#carryOutUnasked(active, request.groupId, outcome);
      return answered;
    });
  }

  /** Resolves once the group leader has sent the assignment. */
  readonly sync: Handles<typeof SyncGroup> = (request) =>
    this.#decide(SyncGroup, request, (active) => {
      const outcome = this.#core.sync(active.image(), request, this.#now());
      const answered = this.#waiting.add(request);
      this.#carryOutUnasked(active, request.groupId, outcome);
      return answered;
    });

  /** Called when the client of a pending JoinGroup or SyncGroup request disconnects. */
  abandoned(request: Answer['to']): void {
    if (!this.#waiting.forget(request) || !this.#active) return;
    const outcome = this.#core.abandoned(this.#active.image(), request, this.#now());
    this.#carryOutUnasked(this.#active, request.groupId, outcome);
  }

  /** Handles a classic-protocol Heartbeat. */
  classicHeartbeat(
    request: RequestOf<typeof Heartbeat>,
    client: ClientInfo,
  ): Promise<ResponseOf<typeof Heartbeat>> {
    return this.#decide(Heartbeat, request, async (active) => {
      const decision = this.#core.classicHeartbeat(active.image(), request, client, this.#now());
      await this.#carryOut(active, request.groupId, { answers: [], ...decision });
      return decision.reply;
    });
  }

  readonly leave: Handles<typeof LeaveGroup> = (request) =>
    this.#decide(LeaveGroup, request, async (active) => {
      const decision = this.#core.leave(active.image(), request, this.#now());
      await this.#carryOut(active, request.groupId, decision, { reason: 'members left' });
      return decision.reply;
    });

  commitOffsets(
    request: RequestOf<typeof OffsetCommit>,
    connectionId: number,
    owner: string | null = null,
  ): Promise<ResponseOf<typeof OffsetCommit>> {
    return this.#decide(OffsetCommit, request, async (active) => {
      const { groupId } = request;
      const decision = this.#core.commit(active.image(), request, connectionId, this.#now(), owner);
      const { created, commits, response } = decision;
      this.#reportLongMetadata(groupId, response);
      if (commits.length === 0) return response;
      const offsets = { type: 'GroupOffsets', groupId, commits } as const;
      // A commit that creates a group bypasses batching, so that the next limit check already counts the
      // group.
      await (created.length > 0 ? active.append([groupId], [...created, offsets]) : active.commit(offsets));
      return response;
    });
  }

  /** Decides which offsets of a transaction to accept. The transaction coordinator stores them. */
  decideTransactionalCommit(
    image: MetadataImage,
    request: RequestOf<typeof TxnOffsetCommit>,
    owner: string | null,
  ): ReturnType<GroupCoordinatorCore['commitInTransaction']> {
    const decision = this.#core.commitInTransaction(image, request, this.#now(), owner);
    this.#reportLongMetadata(request.groupId, decision.response);
    return decision;
  }

  #reportLongMetadata(groupId: string, { topics }: ResponseOf<typeof OffsetCommit>): void {
    const code = 'OFFSET_METADATA_TOO_LARGE';
    if (!topics.some(({ partitions }) => partitions.some(({ errorCode }) => errorCode === ERROR_CODE[code])))
      return;
    const problem = `the metadata of an offset is longer than ${this.#limits.offsetMetadataBytesMax}`;
    this.#rejections.report(new LimitError(code, 'offsetMetadataBytesMax', problem), { groupId });
  }

  readonly fetchOffsets: Handles<typeof OffsetFetch> = (request) =>
    this.#decide(OffsetFetch, request, async (active) => {
      const image = await active.read();
      const groups = request.groups.map((asked) => fetchOffsets(image, asked, request.requireStable));
      return { throttleTimeMs: 0, groups };
    });

  readonly listGroups: Handles<typeof ListGroups> = (request) =>
    this.#decide(ListGroups, request, async (active) =>
      this.#listings.run(listGroups(await active.read(), request, this.#phaseOf)),
    );

  /** Handles ConsumerGroupDescribe. With `alsoClassic`, classic groups are described too. */
  describeGroups(
    request: RequestOf<typeof ConsumerGroupDescribe>,
    { alsoClassic = true } = {},
  ): Promise<ResponseOf<typeof ConsumerGroupDescribe>> {
    return this.#decide(ConsumerGroupDescribe, request, async (active) => {
      const image = await active.read();
      const groups = request.groupIds.map((groupId) =>
        describeGroup(image, groupId, this.#phaseOf, alsoClassic),
      );
      return { throttleTimeMs: 0, groups };
    });
  }

  /** Handles DescribeGroups, which presents groups of any kind in the classic protocol's format. */
  readonly describeClassicGroups: Handles<typeof DescribeGroups> = (request) =>
    this.#decide(DescribeGroups, request, async (active) => {
      const image = await active.read();
      const groups = request.groups.map((groupId) => describeClassicGroup(image, groupId, this.#phaseOf));
      return { throttleTimeMs: 0, groups };
    });

  readonly deleteGroups: Handles<typeof DeleteGroups> = (request) =>
    this.#decide(DeleteGroups, request, async (active) => {
      const { groupsNames: groupIds } = request;
      const { records, response } = decideDeleteGroups(active.image(), groupIds, this.#phaseOf);
      await active.append(groupIds, records);
      if (records.length > 0) this.#logger.info({ groupIds }, 'Groups deleted');
      return response;
    });

  readonly deleteOffsets: Handles<typeof OffsetDelete> = (request) =>
    this.#decide(OffsetDelete, request, async (active) => {
      active.appendWaiting();
      const { records, response } = decideDeleteOffsets(active.image(), request, this.#phaseOf);
      await active.append([request.groupId], records);
      return response;
    });

  readonly #phaseOf = (groupId: string): Phase | undefined => this.#core.phaseOf(groupId);

  /** Lets `run` handle a request as the coordinator. Its failure becomes the API's own refusal. */
  async #decide<Request extends object, Response>(
    api: Api<Request, Response>,
    request: Request,
    run: (active: GroupLog) => Promise<Response>,
  ): Promise<Response> {
    try {
      if (!this.#active) throw new KafkaError('NOT_COORDINATOR');
      return await run(this.#active);
    } catch (error) {
      const { groupId, memberId }: { groupId?: unknown; memberId?: unknown } = request;
      this.#failed(error, { api: api.name, groupId, memberId }, 'Group request rejected');
      return rejectionFor(api, request, error);
    }
  }

  /**
   * Generates a member id. The prefix `name` is only for readability, and is truncated to fit the length
   * limit.
   */
  #newMemberId(name = ''): string {
    const uuid = uuidFrom(this.#random.bytes(UUID_BYTES));
    // Drop a split surrogate pair, which would not survive UTF-8 encoding.
    const prefix = name
      .slice(0, this.#limits.memberIdBytesMax - uuid.length - 1)
      .replace(/[\uD800-\uDBFF]$/, '');
    return prefix ? `${prefix}-${uuid}` : uuid;
  }

  /**
   * Appends one group's records and then sends the responses that depend on them. If the append fails, the
   * pending requests are rejected and the group is reloaded from its stored state.
   */
  async #carryOut(
    active: GroupLog,
    groupId: string,
    { records, answers, reason }: Outcome,
    cause: object = { reason },
  ): Promise<void> {
    const before = active.image();
    try {
      await active.append([groupId], records);
      if (this.#active !== active) throw new KafkaError('NOT_COORDINATOR');
    } catch (error) {
      for (const { to } of answers) this.#waiting.refuse(to, error);
      if (this.#active === active && records.length > 0)
        for (const { to } of this.#core.reload(active.image(), groupId, this.#now()))
          this.#waiting.refuse(to, error);
      throw error;
    }
    for (const answer of answers) this.#waiting.answer(answer);
    for (const rebalance of rebalancesIn(before, records)) {
      this.#logger.info({ ...rebalance, ...cause }, 'Rebalanced a group');
      this.#rebalances.add();
    }
  }

  /** Starts `#execute` without awaiting it. A failure reaches the pending requests and is logged. */
  #carryOutUnasked(
    active: GroupLog,
    groupId: string,
    outcome: Outcome,
    cause?: object,
    committed = () => {},
  ): void {
    const { records, answers } = outcome;
    if (records.length + answers.length === 0) return;
    this.#carryOut(active, groupId, outcome, cause).then(committed, (error: unknown) =>
      this.#notCommitted(error, { groupId, records: records.length }),
    );
  }

  #schedule(active: GroupLog): void {
    this.#timer = this.#timers.set(this.#limits.groupTickIntervalMs, () => {
      if (this.#active !== active) return;
      this.#schedule(active);
      try {
        this.#tick(active);
      } catch (error) {
        this.#notCommitted(error, {});
      }
    });
  }

  #tick(active: GroupLog): void {
    const now = this.#now();
    // Each group gets its own log entry, so that one oversized change cannot block the other groups.
    for (const due of this.#core.tick(active.image(), now)) {
      const { groupId, evictions } = due;
      const cause = evictions.length > 0 ? { reason: 'members were removed' } : {};
      this.#carryOutUnasked(active, groupId, due, cause, () => {
        for (const eviction of evictions) this.#logger.info(eviction, 'Group member removed');
        this.#evictions.add(evictions.length);
      });
    }
    this.#expireOffsets(active, now);
  }

  /**
   * Checks the next batch of groups for expired offsets. Checking all groups at once would block the
   * controller.
   */
  #expireOffsets(active: GroupLog, now: Now): void {
    if (!this.#expiring && now.monotonicMs < this.#nextExpiryMs) return;
    active.appendWaiting();
    const image = active.image();
    if (!this.#expiring) {
      this.#nextExpiryMs = now.monotonicMs + this.#limits.offsetsRetentionCheckIntervalMs;
      this.#expiring = image.groups.keys();
    }
    const { groups, isLast } = nextGroups(image, this.#expiring);
    if (isLast) this.#expiring = undefined;
    const expired = expiredOffsets(image, groups, now.wallMs, this.#limits, this.#phaseOf);
    if (expired.length > 0) this.#forget(active, expired);
  }

  /** Removes expired offsets and groups. If leadership is lost first, the next coordinator removes them. */
  #forget(active: GroupLog, expired: readonly MetadataRecord[]): void {
    this.#logger.info({ removals: expired.length }, 'Committed offsets expired');
    const groupIds = new Set(expired.flatMap((record) => ('groupId' in record ? record.groupId : [])));
    active
      .append([...groupIds], expired)
      .catch((error: unknown) => this.#notCommitted(error, { records: expired.length }));
  }

  #notCommitted(error: unknown, ids: object): void {
    this.#failed(error, ids, 'Group decision was not committed');
  }

  #failed(error: unknown, ids: object, message: string): void {
    if (error instanceof LimitError) this.#rejections.report(error, ids);
    else if (error instanceof KafkaError)
      this.#logger.debug({ ...ids, code: error.code, reason: error.message }, message);
    else this.#logger.error({ ...ids, error }, message);
  }

  #now(): Now {
    return { monotonicMs: this.#clock.monotonicMs(), wallMs: this.#clock.wallMs() };
  }
}
