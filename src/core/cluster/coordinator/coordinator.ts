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

import type { Isolation } from '../../platform/isolation.ts';
import { withDefaults } from '../../platform/live-options.ts';
import { silentMeter } from '../../platform/metrics/silent-meter.ts';
import type { Clock, Counter, Logger, Meter, Random, Timers } from '../../platform/ports.ts';
import { isTimeAgreed } from '../../platform/time/agreed-time.ts';
import { StoredDates } from '../../platform/time/stored-dates.ts';
import type { Api, RequestOf, ResponseOf } from '../../protocol/api.ts';
import { uuidFrom } from '../../protocol/bytes/uuid.ts';
import { ERROR_CODE, KafkaError } from '../../protocol/errors/errors.ts';
import { ConsumerGroupDescribe } from '../../protocol/messages/consumer-group-describe.ts';
import { ConsumerGroupHeartbeat } from '../../protocol/messages/consumer-group-heartbeat.ts';
import { DeleteGroups } from '../../protocol/messages/delete-groups.ts';
import { DescribeGroups } from '../../protocol/messages/describe-groups.ts';
import { Heartbeat } from '../../protocol/messages/heartbeat.ts';
import { JoinGroup } from '../../protocol/messages/join-group.ts';
import { LeaveGroup } from '../../protocol/messages/leave-group.ts';
import { ListGroups } from '../../protocol/messages/list-groups.ts';
import { AlterMissedDeletions } from '../../protocol/messages/missed-deletions.ts';
import { OffsetCommit } from '../../protocol/messages/offset-commit.ts';
import { OffsetDelete } from '../../protocol/messages/offset-delete.ts';
import { OffsetFetch } from '../../protocol/messages/offset-fetch.ts';
import { StreamsGroupDescribe } from '../../protocol/messages/streams-group-describe.ts';
import { StreamsGroupHeartbeat } from '../../protocol/messages/streams-group-heartbeat.ts';
import { SyncGroup } from '../../protocol/messages/sync-group.ts';
import type { TxnOffsetCommit } from '../../protocol/messages/txn-offset-commit.ts';
import { checkNotFrozen } from '../metadata/frozen-changes.ts';
import type { MetadataImage } from '../metadata/image.ts';
import { Leadership } from '../metadata/leadership.ts';
import type { MetadataRecord } from '../metadata/records.ts';
import type { Outcome } from './classic/classic-groups.ts';
import type { JoinContext } from './classic/joining.ts';
import type { DelayedResponse } from './classic/responses.ts';
import { reasonOf, rebalancesIn } from './consumer/rebalances.ts';
import type { OrderedRequestKind, Predecessor } from './consumer/sessions.ts';
import type { CanDescribe } from './consumer/topic-patterns.ts';
import { GroupCoordinatorCore, type GroupSessions } from './core.ts';
import type { ClientInfo, Connection, Decision, Now } from './decision.ts';
import { decideDeleteGroups, decideDeleteOffsets } from './deletion.ts';
import { describeClassicGroup, describeGroup, listGroups } from './describe.ts';
import { GroupLog, type MetadataLog } from './group-log.ts';
import { FailureReporter, LimitError } from './limit-errors.ts';
import { GROUP_LIMITS, type GroupLimits } from './limits.ts';
import { COORDINATOR_METRICS } from './metrics.ts';
import { decideMissedDeletions } from './missed-deletions.ts';
import { expiredOffsets, fetchOffsets, nextGroups } from './offsets.ts';
import { SteppedJobs } from './stepped-jobs.ts';
import type { LiveGroups } from './subscriptions.ts';
import { sampleGroups } from './usage.ts';
import { groupIsFull } from './validate.ts';
import { WaitingRequests } from './waiting-requests.ts';

const UUID_BYTES = 16;

type Handles<A> = (request: RequestOf<A>) => Promise<ResponseOf<A>>;

export interface GroupCoordinatorOptions {
  readonly log: MetadataLog;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  readonly isolation?: Isolation;
  readonly limits?: Partial<GroupLimits>;
  /** Restricts pattern subscriptions to the topics that a member is authorized to describe. */
  readonly canDescribeTopic?: CanDescribe;
}

type MemberRequest = Pick<RequestOf<typeof ConsumerGroupHeartbeat>, 'groupId' | 'memberId' | 'memberEpoch'>;

/** What the coordinator offers the feature that serves another kind of group. */
export interface GroupHost<Sessions> {
  readonly sessions: Sessions;
  readonly limits: GroupLimits;
  /** Runs a handler in the coordinator's current term, and turns a failure into the API's error response. */
  handle<Request extends object, Response>(
    api: Api<Request, Response>,
    request: Request,
    run: (term: { readonly log: GroupLog }) => Promise<Response>,
  ): Promise<Response>;
  /** Commits the decision on a member's heartbeat. `exceeded` is a limit that is reported without a rejection. */
  heartbeat<Request extends MemberRequest, Response extends { readonly memberEpoch: number }>(
    api: Api<Request, Response>,
    request: Request,
    decide: (image: MetadataImage, now: Now) => Decision<Response> & { readonly exceeded?: LimitError },
  ): Promise<Response>;
}

/** The group coordinator's state for one Raft term. It is discarded when leadership is lost. */
interface Term {
  readonly log: GroupLog;
  readonly dates: StoredDates;
  nextExpiryMs: number;
  /** The ids of the groups that the running scan for expired offsets has not checked yet. */
  expiring: Iterator<string> | undefined;
}

/**
 * The group coordinator. Unless this node is the active controller, every request fails with NOT_COORDINATOR.
 */
export class GroupCoordinator {
  readonly #log: MetadataLog;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #logger: Logger;
  readonly #limits: GroupLimits;
  readonly #core: GroupCoordinatorCore;
  readonly #rebalances: Counter;
  readonly #evictions: Counter;
  readonly #failures: FailureReporter;
  readonly #listings: SteppedJobs;
  readonly #waiting = new WaitingRequests();
  readonly #leadership: Leadership<Term>;

  constructor(options: GroupCoordinatorOptions) {
    this.#log = options.log;
    this.#clock = options.clock;
    this.#random = options.random;
    this.#logger = options.logger;
    this.#limits = withDefaults(GROUP_LIMITS, options.limits);
    this.#core = new GroupCoordinatorCore(this.#limits, options.canDescribeTopic);
    const meter = options.meter ?? silentMeter;
    this.#rebalances = meter.counter(COORDINATOR_METRICS.rebalances);
    this.#evictions = meter.counter(COORDINATOR_METRICS.evictions);
    this.#listings = new SteppedJobs(options.timers);
    this.#failures = new FailureReporter(options);
    this.#leadership = new Leadership({
      timers: options.timers,
      notLeaderError: 'NOT_COORDINATOR',
      isolation: options.isolation,
      tickMs: this.#limits.groupTickIntervalMs,
      onTick: (term) => this.#tick(term),
      onTickError: (error) => this.#notCommitted(error, {}),
      onStop: ({ log }) => {
        log.close();
        this.#waiting.rejectAll(new KafkaError('NOT_COORDINATOR'));
      },
    });
    meter.onScrape((sample) => {
      const { term } = this.#leadership;
      if (!term) return;
      sampleGroups(term.log.image(), this.#limits, sample);
      this.#core.sample(term.log.image(), sample);
    });
  }

  /** Activates the coordinator. The controller's image must already contain all entries of earlier terms. */
  onLeader(predecessor: Predecessor = 'unknown'): void {
    this.#leadership.start(() => {
      const log = new GroupLog(this.#log, this.#limits.commitsPendingMax);
      const now = this.#now();
      this.#core.reset(log.image(), now, predecessor);
      this.#logger.info({ groups: log.image().groups.size, predecessor }, 'Group coordinator took over');
      return { log, dates: new StoredDates(this.#clock), nextExpiryMs: now.monotonicMs, expiring: undefined };
    });
  }

  /** Deactivates the coordinator after a loss of leadership or at shutdown. Safe to call at any time. */
  onNotLeader(): void {
    this.#leadership.stop();
  }

  /** Handles ConsumerGroupHeartbeat, which members also use to join and leave. */
  heartbeat(
    request: RequestOf<typeof ConsumerGroupHeartbeat>,
    client: ClientInfo,
  ): Promise<ResponseOf<typeof ConsumerGroupHeartbeat>> {
    return this.#handle(ConsumerGroupHeartbeat, request, async (term) => {
      // In version 0 of the request, the coordinator generates the id of a joining member (KIP-1082).
      const named = { ...request, memberId: request.memberId || this.#newMemberId() };
      const decision = this.#core.heartbeat(term.log.image(), named, client, this.#now());
      return await this.#advance(term, named, decision);
    });
  }

  /** Handles StreamsGroupHeartbeat. */
  streamsHeartbeat(
    request: RequestOf<typeof StreamsGroupHeartbeat>,
    client: ClientInfo,
  ): Promise<ResponseOf<typeof StreamsGroupHeartbeat>> {
    return this.#handle(StreamsGroupHeartbeat, request, async (term) => {
      const decision = this.#core.streamsHeartbeat(term.log.image(), request, client, this.#now());
      return await this.#advance(term, request, { ...decision, responses: [] });
    });
  }

  /** Lets a feature serve another kind of group within this coordinator's terms. */
  addKind<Sessions extends GroupSessions>(create: (limits: GroupLimits) => Sessions): GroupHost<Sessions> {
    const sessions = create(this.#limits);
    this.#core.addKind(sessions);
    return {
      sessions,
      limits: this.#limits,
      handle: (api, request, run) => this.#handle(api, request, run),
      heartbeat: (api, request, decide) =>
        this.#handle(api, request, async (term) => {
          const decision = decide(term.log.image(), this.#now());
          if (decision.exceeded) this.#failures.reportLimit(decision.exceeded, { groupId: request.groupId });
          return await this.#advance(term, request, { responses: [], ...decision });
        }),
    };
  }

  async #advance<Reply extends { readonly memberEpoch: number }>(
    term: Term,
    { groupId, memberId, memberEpoch }: MemberRequest,
    decision: Outcome & { readonly reply: Reply },
  ): Promise<Reply> {
    const { records, reply } = decision;
    await this.#execute(term, groupId, decision, { memberId, reason: reasonOf(memberEpoch) });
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

  /** Returns the id of the newest connection on which a member has sent a kind of request, or -1. */
  newestConnectionId(groupId: string, memberId: string, kind: OrderedRequestKind): number {
    return this.#core.newestConnectionId(groupId, memberId, kind);
  }

  /** Handles JoinGroup. The promise resolves once all members of the group have joined. */
  join(joining: Omit<JoinContext, 'newMemberId'>): Promise<ResponseOf<typeof JoinGroup>> {
    const { request, client } = joining;
    const newMemberId = this.#newMemberId(request.groupInstanceId ?? client.clientId);
    return this.#handle(JoinGroup, request, (term) => {
      const outcome = this.#core.join(term.log.image(), { ...joining, newMemberId }, this.#now());
      if (outcome.responses.some(({ response }) => response.errorCode === ERROR_CODE.GROUP_MAX_SIZE_REACHED))
        this.#failures.reportLimit(groupIsFull(this.#limits), {
          api: JoinGroup.name,
          groupId: request.groupId,
        });
      const response = this.#waiting.add(request);
      this.#executeInBackground(term, request.groupId, outcome);
      return response;
    });
  }

  /** Handles SyncGroup. The promise resolves once the group leader has sent the assignment. */
  readonly sync: Handles<typeof SyncGroup> = (request) =>
    this.#handle(SyncGroup, request, (term) => {
      const outcome = this.#core.sync(term.log.image(), request, this.#now());
      const response = this.#waiting.add(request);
      this.#executeInBackground(term, request.groupId, outcome);
      return response;
    });

  /** Called when the client of a pending JoinGroup or SyncGroup request disconnects. */
  abandoned(request: DelayedResponse['to']): void {
    const { term } = this.#leadership;
    if (!this.#waiting.forget(request) || !term) return;
    const outcome = this.#leadership.isolateQuietly(() =>
      this.#core.abandoned(term.log.image(), request, this.#now()),
    );
    if (outcome) this.#executeInBackground(term, request.groupId, outcome);
  }

  /** Handles a classic-protocol Heartbeat. */
  classicHeartbeat(
    request: RequestOf<typeof Heartbeat>,
    client: ClientInfo,
  ): Promise<ResponseOf<typeof Heartbeat>> {
    return this.#handle(Heartbeat, request, async (term) => {
      const decision = this.#core.classicHeartbeat(term.log.image(), request, client, this.#now());
      await this.#execute(term, request.groupId, { responses: [], ...decision });
      return decision.reply;
    });
  }

  readonly leave: Handles<typeof LeaveGroup> = (request) =>
    this.#handle(LeaveGroup, request, async (term) => {
      const decision = this.#core.leave(term.log.image(), request, this.#now());
      await this.#execute(term, request.groupId, decision, { reason: 'members left' });
      return decision.reply;
    });

  commitOffsets(
    request: RequestOf<typeof OffsetCommit>,
    connection: Connection,
    owner: string | null = null,
  ): Promise<ResponseOf<typeof OffsetCommit>> {
    return this.#handle(OffsetCommit, request, async (term) => {
      const { groupId } = request;
      const decision = this.#core.commit(term.log.image(), request, connection, this.#now(), owner);
      const { created, commits, response } = decision;
      this.#reportLongMetadata(groupId, response);
      if (commits.length === 0) return response;
      const offsets = { type: 'GroupOffsets', groupId, commits } as const;
      // In a batch, this rejection would also fail the commits of other groups.
      checkNotFrozen(term.log.image(), [offsets], 'COORDINATOR_LOAD_IN_PROGRESS');
      // Offset commits are normally queued and written in batches. One that creates a group is appended at
      // once, so that the next request's check of the maximum number of groups already counts this group.
      await (created.length > 0
        ? term.log.append([groupId], [...created, offsets])
        : term.log.commit(offsets));
      return response;
    });
  }

  /**
   * Validates a TxnOffsetCommit request and returns the accepted offsets, which the transaction coordinator
   * stores.
   */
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
    this.#failures.reportLimit(new LimitError(code, 'offsetMetadataBytesMax', problem), { groupId });
  }

  readonly fetchOffsets: Handles<typeof OffsetFetch> = (request) =>
    this.#handle(OffsetFetch, request, async (term) => {
      const image = await term.log.read();
      const groups = request.groups.map((requested) => fetchOffsets(image, requested, request.requireStable));
      return { throttleTimeMs: 0, groups };
    });

  readonly listGroups: Handles<typeof ListGroups> = (request) =>
    this.#handle(ListGroups, request, async (term) =>
      this.#listings.run(listGroups(await term.log.read(), request, this.#live)),
    );

  /** Handles ConsumerGroupDescribe. With `alsoClassic`, classic groups are described too. */
  describeGroups(
    request: RequestOf<typeof ConsumerGroupDescribe>,
    { alsoClassic = true } = {},
  ): Promise<ResponseOf<typeof ConsumerGroupDescribe>> {
    return this.#handle(ConsumerGroupDescribe, request, async (term) => {
      const image = await term.log.read();
      const groups = request.groupIds.map((groupId) =>
        describeGroup(image, groupId, this.#live, alsoClassic),
      );
      return { throttleTimeMs: 0, groups };
    });
  }

  /** Handles DescribeGroups, which presents groups of any kind in the classic protocol's format. */
  readonly describeClassicGroups: Handles<typeof DescribeGroups> = (request) =>
    this.#handle(DescribeGroups, request, async (term) => {
      const image = await term.log.read();
      const groups = request.groups.map((groupId) => describeClassicGroup(image, groupId, this.#live));
      return { throttleTimeMs: 0, groups };
    });

  readonly describeStreamsGroups: Handles<typeof StreamsGroupDescribe> = (request) =>
    this.#handle(StreamsGroupDescribe, request, async (term) => {
      const image = await term.log.read();
      const groups = request.groupIds.map((groupId) => this.#core.describeStreams(image, groupId));
      return { throttleTimeMs: 0, groups };
    });

  readonly deleteGroups: Handles<typeof DeleteGroups> = (request) =>
    this.#handle(DeleteGroups, request, async (term) => {
      const { groupsNames: groupIds } = request;
      const { records, response } = decideDeleteGroups(term.log.image(), groupIds, this.#live.phaseOf);
      await term.log.append(groupIds, records);
      if (records.length > 0) this.#logger.info({ groupIds }, 'Groups deleted');
      return response;
    });

  readonly deleteOffsets: Handles<typeof OffsetDelete> = (request) =>
    this.#handle(OffsetDelete, request, async (term) => {
      term.log.appendWaiting();
      const { records, response } = decideDeleteOffsets(term.log.image(), request, this.#live);
      await term.log.append([request.groupId], records);
      return response;
    });

  readonly alterMissedDeletions: Handles<typeof AlterMissedDeletions> = (request) =>
    this.#handle(AlterMissedDeletions, request, async (term) => {
      term.log.appendWaiting();
      const records = decideMissedDeletions(term.log.image(), request, this.#clock.wallMs());
      await term.log.append([request.groupId], records);
      return {};
    });

  readonly #live: LiveGroups = {
    phaseOf: (groupId) => this.#core.phaseOf(groupId),
    isDelayed: (groupId) => this.#core.isDelayed(groupId),
    groupOf: (image, groupId) => this.#core.presentGroup(image, groupId, this.#now()),
  };

  #handle<Request extends object, Response>(
    api: Api<Request, Response>,
    request: Request,
    run: (term: Term) => Promise<Response>,
  ): Promise<Response> {
    return this.#leadership.respond(api, request, run, (error) => {
      const { groupId, memberId }: { groupId?: unknown; memberId?: unknown } = request;
      this.#failures.report(error, { api: api.name, groupId, memberId }, 'Group request rejected');
    });
  }

  /**
   * Generates a member id. The prefix `name` is only for readability, and is truncated to fit the length
   * limit.
   */
  #newMemberId(name = ''): string {
    const uuid = uuidFrom(this.#random.bytes(UUID_BYTES));
    // Truncating the name can split a UTF-16 surrogate pair. Remove the leftover half, because UTF-8 cannot
    // encode it and the client would receive a different member id.
    const prefix = name
      .slice(0, this.#limits.memberIdBytesMax - uuid.length - 1)
      .replace(/[\uD800-\uDBFF]$/, '');
    return prefix ? `${prefix}-${uuid}` : uuid;
  }

  /**
   * Appends one group's records and then sends the responses that depend on them. If the append fails, the
   * pending requests are rejected and the group is reloaded from its stored state.
   */
  async #execute(
    term: Term,
    groupId: string,
    { records, responses, reason }: Outcome,
    cause: object = { reason },
  ): Promise<void> {
    const before = term.log.image();
    try {
      await term.log.append([groupId], records);
      this.#leadership.checkCurrent(term);
    } catch (error) {
      for (const { to } of responses) this.#waiting.reject(to, error);
      if (this.#leadership.isCurrent(term) && records.length > 0)
        for (const { to } of this.#core.reload(term.log.image(), groupId, this.#now()))
          this.#waiting.reject(to, error);
      throw error;
    }
    for (const response of responses) this.#waiting.respond(response);
    for (const rebalance of rebalancesIn(before, records)) {
      this.#logger.info({ ...rebalance, ...cause }, 'Rebalanced a group');
      this.#rebalances.add();
    }
  }

  /**
   * Appends a group's records without waiting for the commit. If the append fails, the group's pending
   * requests are rejected and the error is logged.
   */
  #executeInBackground(
    term: Term,
    groupId: string,
    outcome: Outcome,
    cause?: object,
    committed = () => {},
  ): void {
    const { records, responses } = outcome;
    if (records.length + responses.length === 0) return;
    this.#execute(term, groupId, outcome, cause).then(committed, (error: unknown) =>
      this.#notCommitted(error, { groupId, records: records.length }),
    );
  }

  #tick(term: Term): void {
    const now = this.#now();
    // Each group gets its own log entry, so that one oversized change cannot block the other groups.
    for (const due of this.#core.tick(term.log.image(), now)) {
      const { groupId, evictions } = due;
      const cause = evictions.length > 0 ? { reason: 'members were removed' } : {};
      this.#executeInBackground(term, groupId, due, cause, () => {
        for (const eviction of evictions) this.#logger.info(eviction, 'Group member removed');
        this.#evictions.add(evictions.length);
      });
    }
    this.#expireOffsets(term, now);
  }

  /**
   * Checks the next batch of groups for expired offsets. Checking all groups at once would block the
   * controller.
   */
  #expireOffsets(term: Term, now: Now): void {
    if (!isTimeAgreed(this.#clock) || (!term.expiring && now.monotonicMs < term.nextExpiryMs)) return;
    term.log.appendWaiting();
    const image = term.log.image();
    if (!term.expiring) {
      term.nextExpiryMs = now.monotonicMs + this.#limits.offsetsRetentionCheckIntervalMs;
      term.expiring = image.groups.keys();
    }
    const { groups, isLast } = nextGroups(image, term.expiring);
    if (isLast) term.expiring = undefined;
    const dateOf = term.dates.at(now.wallMs);
    const expired = expiredOffsets(image, groups, now.wallMs, this.#limits, this.#live.phaseOf, dateOf);
    if (expired.length > 0) this.#removeExpired(term, expired);
  }

  /** Removes expired offsets and groups. If leadership is lost first, the next coordinator removes them. */
  #removeExpired(term: Term, expired: readonly MetadataRecord[]): void {
    this.#logger.info({ removals: expired.length }, 'Committed offsets expired');
    const groupIds = new Set(expired.flatMap((record) => ('groupId' in record ? record.groupId : [])));
    term.log
      .append([...groupIds], expired)
      .catch((error: unknown) => this.#notCommitted(error, { records: expired.length }));
  }

  #notCommitted(error: unknown, ids: object): void {
    this.#failures.report(error, ids, 'Group decision was not committed');
  }

  #now(): Now {
    return { monotonicMs: this.#clock.monotonicMs(), wallMs: this.#clock.wallMs() };
  }
}
