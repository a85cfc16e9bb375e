/**
 * Groups with their epochs, members, target assignments and committed offsets.
 *
 * Kafka's clients can read the commits as the compacted topic `__consumer_offsets`. This section therefore
 * tracks a log end offset for each partition of that topic and assigns every commit a log offset.
 */

import { defaultOf } from '../../../protocol/encoding/schema-value.ts';
import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { endpoint, tasks, topology } from '../../../protocol/messages/streams-group-heartbeat.ts';
import { array, bool, bytes, int32, int64, string, struct, uuid } from '../../../protocol/schema.ts';
import { inOrder, inStableOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { type Entry, type FieldsOf, section } from '../section.ts';
import { addShare, internedOwner, NO_SHARES, type Shares } from '../shares.ts';
import { featureLevel } from './feature-level.ts';
import { topics } from './topics.ts';

/**
 * The partition count of `__consumer_offsets`. It equals Kafka's default for `offsets.topic.num.partitions`,
 * because tools assume that default when they compute a group's partition.
 */
const OFFSETS_PARTITIONS = 50;
const COMMITS_PER_RECORD_MAX = 512;

const commit = {
  topicId: uuid(),
  partition: int32(),
  offset: int64(),
  /** The leader epoch of the last consumed record, or -1 if the client did not send it. */
  leaderEpoch: int32(),
  metadata: string(),
  commitTimestampMs: int64(),
};

const topicPartitions = array(struct({ topicId: uuid(), partitions: array(int32()) }));

const copies = struct({ standbyTasks: tasks(), warmupTasks: tasks() });

const records = {
  GroupOffsets: { id: 8, fields: struct({ groupId: string(), commits: array(struct(commit)) }) },
  Group: {
    id: 9,
    fields: struct({
      groupId: string(),
      groupEpoch: int32(),
      assignmentEpoch: int32(),
      assignorName: string(),
      /** The wall-clock time at which the last member left, or -1 if the group has members or never had any. */
      emptySinceMs: int64().default(-1),
      /**
       * The protocol and leader of a classic group, or null for other groups. A classic group's generation is
       * stored as `assignmentEpoch`, and a higher `groupEpoch` means that the members must rejoin.
       */
      classic: struct({
        protocolType: string(),
        protocolName: string().nullable(),
        leaderId: string().nullable(),
      })
        .nullable()
        .sinceProtocol(FEATURE_LEVEL.classicGroups),
    }),
  },
  GroupMember: {
    id: 10,
    fields: struct({
      groupId: string(),
      memberId: string(),
      memberEpoch: int32(),
      previousMemberEpoch: int32(),
      instanceId: string().nullable(),
      rackId: string().nullable(),
      clientId: string(),
      clientHost: string(),
      subscribedTopicNames: array(string()),
      rebalanceTimeoutMs: int32(),
      assignedPartitions: topicPartitions,
      partitionsPendingRevocation: topicPartitions,
      /** The assignor that the member requests, or null for the default. */
      serverAssignor: string().nullable(),
      /** The member's session timeout. -1 means the default for Odradek's client, `groupSessionTimeoutMs`. */
      sessionTimeoutMs: int32().default(-1).sinceProtocol(FEATURE_LEVEL.classicGroups),
      /** The member's classic-protocol state, or null if the member does not use the classic protocol. */
      classic: struct({
        protocols: array(struct({ name: string(), metadata: bytes() })),
        /** The assignment from the group leader. Used only in classic groups. */
        assignment: bytes(),
      })
        .nullable()
        .sinceProtocol(FEATURE_LEVEL.classicGroups),
      /** An RE2 pattern for the topics that the member subscribes to in addition to `subscribedTopicNames`. */
      subscribedTopicRegex: string().nullable().sinceProtocol(FEATURE_LEVEL.patternSubscriptions),
      /**
       * The member's principal, such as `User:alice`, or null if authorization is disabled. A pattern
       * subscription matches only the topics that this principal may describe.
       */
      principal: string()
        .nullable()
        .sinceProtocol(FEATURE_LEVEL.memberPrincipals, { ignorable: true })
        .optional(),
    }),
  },
  RemoveGroupMember: { id: 11, fields: struct({ groupId: string(), memberId: string() }) },
  /** A member's target assignment. */
  GroupTarget: {
    id: 12,
    fields: struct({ groupId: string(), memberId: string(), partitions: topicPartitions }),
  },
  RemoveGroup: { id: 13, fields: struct({ groupId: string() }) },
  RemoveGroupOffsets: { id: 14, fields: struct({ groupId: string(), topicId: uuid(), partition: int32() }) },
  /** Committed offsets in a snapshot, each with its log offset in `__consumer_offsets`. */
  LoggedGroupOffsets: {
    id: 18,
    since: FEATURE_LEVEL.offsetsTopic,
    fields: struct({ groupId: string(), commits: array(struct({ ...commit, logOffset: int64() })) }),
  },
  OffsetsLogEnds: {
    id: 19,
    since: FEATURE_LEVEL.offsetsTopic,
    fields: struct({ logEndOffsets: array(int64()) }),
  },
  /** Offsets that take effect when their transaction commits. */
  PendingOffsets: {
    id: 22,
    since: FEATURE_LEVEL.transactions,
    fields: struct({ groupId: string(), transactionalId: string(), commits: array(struct(commit)) }),
  },
  /** Applies a transaction's pending offsets on commit, or drops them on abort. */
  EndPendingOffsets: {
    id: 23,
    since: FEATURE_LEVEL.transactions,
    fields: struct({ groupId: string(), transactionalId: string(), isCommitted: bool() }),
  },
  /** The topology of a streams group. It is reset to null when consumers take over the empty group. */
  GroupTopology: {
    id: 34,
    since: FEATURE_LEVEL.streamsGroups,
    fields: struct({
      groupId: string(),
      topology: topology.nullable(),
      /** The earlier topologies that members still run during a rolling upgrade, newest first. */
      earlier: array(topology).sinceProtocol(FEATURE_LEVEL.streamsStandbys).optional(),
    }),
  },
  /** The state that a member of a streams group has in addition to its `GroupMember` record. */
  StreamsMember: {
    id: 80,
    since: FEATURE_LEVEL.streamsStandbys,
    fields: struct({
      groupId: string(),
      memberId: string(),
      processId: string(),
      topologyEpoch: int32(),
      userEndpoint: endpoint().nullable(),
      clientTags: array(struct({ key: string(), value: string() })),
      /** The standby and warm-up tasks that the member has been given. */
      copies,
      targetCopies: copies,
    }),
  },
  /**
   * Creates a group. `owner` is the principal that created it, such as `User:alice`. The group counts towards
   * that principal's maximum number of groups.
   */
  CreateGroup: {
    id: 35,
    since: FEATURE_LEVEL.owners,
    fields: struct({ groupId: string(), owner: string().nullable() }),
  },
  /** Makes a new group a share group (KIP-932), which it remains until it is deleted. */
  ShareGroup: { id: 60, since: FEATURE_LEVEL.shareGroups, fields: struct({ groupId: string() }) },
};

type Commit = FieldsOf<typeof records, 'GroupOffsets'>['commits'][number];
type LoggedCommit = FieldsOf<typeof records, 'LoggedGroupOffsets'>['commits'][number];
/**
 * A group's committed offset for one partition. `logOffset` is the commit's position in `__consumer_offsets`,
 * or -1 until the feature level supports that topic.
 */
export type CommittedOffset = Omit<LoggedCommit, 'topicId' | 'partition'>;

/** A list of topic ids, each with its partition numbers, as used in the assignments of group members. */
export type TopicPartitions = FieldsOf<typeof records, 'GroupTarget'>['partitions'];

export type StreamsTopology = NonNullable<FieldsOf<typeof records, 'GroupTopology'>['topology']>;

export type StreamsMember = Omit<FieldsOf<typeof records, 'StreamsMember'>, 'groupId'>;

export type GroupMemberImage = Omit<FieldsOf<typeof records, 'GroupMember'>, 'groupId'>;

/** The protocol that manages a group's membership. `cluster/coordinator/group-kinds.ts` has the rules for each kind. */
export type GroupKind = 'classic' | 'consumer' | 'streams' | 'share';

export interface GroupImage extends Omit<FieldsOf<typeof records, 'Group'>, 'groupId'> {
  readonly id: string;
  /** The group's protocol. Only `share` is stored, and `withKind` derives the others. */
  readonly kind: GroupKind;
  /**
   * The principal that created the group, used to limit the number of groups per principal. Null if no such
   * limit applies to the group.
   */
  readonly owner: string | null;
  /** The Kafka Streams topology of a streams group, or null for other groups. */
  readonly topology: StreamsTopology | null;
  /** The earlier topologies that members of a streams group still run, newest first. */
  readonly earlierTopologies: readonly StreamsTopology[];
  /** The additional state of a streams group's members, keyed by member id. */
  readonly streamsMembers: PersistentMap<string, StreamsMember>;
  /** The members of the group, keyed by member id. */
  readonly members: PersistentMap<string, GroupMemberImage>;
  /** The target assignment, by member id. */
  readonly targets: PersistentMap<string, TopicPartitions>;
  /** The group's committed offsets, keyed by topic id and then by partition number. */
  readonly offsets: PersistentMap<string, PersistentMap<number, CommittedOffset>>;
  /** Offsets that take effect when their transaction commits, by transactional id. */
  readonly pendingOffsets: PersistentMap<string, GroupImage['offsets']>;
}

type Groups = PersistentMap<string, GroupImage>;
type Offsets = GroupImage['offsets'];

export interface GroupsState {
  /** All groups in the cluster, keyed by group id. */
  readonly groups: Groups;
  /**
   * The groups with committed or pending offsets for each topic id, so that deleting a topic need not scan
   * all groups.
   */
  readonly groupIdsByTopic: PersistentMap<string, PersistentMap<string, true>>;
  /** The number of groups that each principal owns. */
  readonly groupShares: Shares;
  /**
   * The log end offset of each `__consumer_offsets` partition. Empty until the feature level supports that
   * topic.
   */
  readonly offsetsLogEnds: readonly number[];
}

export const groups = section({
  empty: {
    groups: persistentMap(),
    groupIdsByTopic: persistentMap(),
    groupShares: NO_SHARES,
    offsetsLogEnds: [],
  } as GroupsState,
  records,
  otherRecords: {
    RemoveTopic: topics.records.RemoveTopic,
    CatalogueLevel: featureLevel.records.CatalogueLevel,
  },

  apply: {
    CreateGroup({ groups, groupShares }, { groupId, owner }) {
      if (groups.has(groupId)) return {};
      return {
        groups: groups.set(groupId, { ...emptyGroup(groupId), owner: internedOwner(groupShares, owner) }),
        groupShares: owner === null ? groupShares : addShare(groupShares, owner, 1),
      };
    },
    Group: changeGroup((group, { type, groupId, ...fields }) => withKind({ ...group, ...fields })),
    GroupMember: changeGroup(({ members }, { type, groupId, ...member }) => ({
      members: members.set(member.memberId, member),
    })),
    StreamsMember: changeGroup(({ streamsMembers }, { type, groupId, ...member }) => ({
      streamsMembers: streamsMembers.set(member.memberId, member),
    })),
    RemoveGroupMember: changeGroup(({ members, streamsMembers, targets }, { memberId }) => ({
      streamsMembers: streamsMembers.delete(memberId),
      members: members.delete(memberId),
      targets: targets.delete(memberId),
    })),
    GroupTarget: changeGroup(({ targets }, { memberId, partitions }) => ({
      targets: targets.set(memberId, partitions),
    })),
    ShareGroup: changeGroup(() => ({ kind: 'share' })),
    GroupTopology: changeGroup((group, { topology, earlier = [] }) =>
      withKind({ ...group, topology, earlierTopologies: earlier }),
    ),
    GroupOffsets: (state, record, entry) => commitOffsets(withoutPending(state, record), record, entry),
    PendingOffsets: changeGroup(({ pendingOffsets }, { transactionalId, commits }) => {
      const before = pendingOffsets.get(transactionalId) ?? persistentMap();
      return {
        pendingOffsets: pendingOffsets.set(
          transactionalId,
          withCommits(before, commits, () => -1),
        ),
      };
    }),
    EndPendingOffsets(state, { groupId, transactionalId, isCommitted }, entry) {
      const group = state.groups.get(groupId);
      const pending = group?.pendingOffsets.get(transactionalId);
      if (!group || !pending) return {};
      const pendingOffsets = group.pendingOffsets.delete(transactionalId);
      const ended = { ...state, ...replaceGroup(state, group, { ...group, pendingOffsets }) };
      return isCommitted ? commitOffsets(ended, { groupId, commits: commitsOf(pending) }, entry) : ended;
    },
    LoggedGroupOffsets: changeGroup(({ offsets }, { commits }) => ({
      offsets: withCommits(offsets, commits, ({ logOffset }) => logOffset),
    })),
    OffsetsLogEnds: (_, { logEndOffsets }) => ({ offsetsLogEnds: logEndOffsets }),
    /**
     * When the feature level first rises high enough to support the virtual topic `__consumer_offsets`, gives
     * every existing offset commit a position in that topic.
     */
    CatalogueLevel(before, { level }, entry) {
      if (level < FEATURE_LEVEL.offsetsTopic || before.offsetsLogEnds.length > 0) return {};
      let state: GroupsState = { ...before, offsetsLogEnds: new Array<number>(OFFSETS_PARTITIONS).fill(0) };
      for (const [groupId, { offsets }] of inOrder(before.groups))
        if (offsets.size > 0) state = commitOffsets(state, { groupId, commits: commitsOf(offsets) }, entry);
      return state;
    },
    RemoveGroupOffsets: changeGroup(({ offsets }, { topicId, partition }) => {
      const left = offsets.get(topicId)?.delete(partition);
      return { offsets: left?.size ? offsets.set(topicId, left) : offsets.delete(topicId) };
    }),
    RemoveGroup(state, { groupId }) {
      const group = state.groups.get(groupId);
      if (!group) return {};
      const groupShares =
        group.owner === null ? state.groupShares : addShare(state.groupShares, group.owner, -1);
      return { ...replaceGroup(state, group, undefined), groupShares };
    },
    /**
     * Removes the offsets of a deleted topic, because a topic recreated with the same name starts again at
     * offset 0.
     */
    RemoveTopic: ({ groups, groupIdsByTopic }, { topicId }) => ({
      groups: groups.withMutations((next) => {
        for (const groupId of groupIdsByTopic.get(topicId)?.keys() ?? []) {
          const group = groups.get(groupId);
          if (!group) continue;
          const pendingOffsets = group.pendingOffsets.map((offsets) => offsets.delete(topicId));
          next.set(groupId, { ...group, offsets: group.offsets.delete(topicId), pendingOffsets });
        }
      }),
      groupIdsByTopic: groupIdsByTopic.delete(topicId),
    }),
  },

  *recordsOf({ groups, offsetsLogEnds }) {
    const isLogged = offsetsLogEnds.length > 0;
    if (isLogged) yield { type: 'OffsetsLogEnds', logEndOffsets: offsetsLogEnds };
    for (const [groupId, group] of inStableOrder(groups)) {
      if (group.owner !== null) yield { type: 'CreateGroup', groupId, owner: group.owner };
      if (group.kind === 'share') yield { type: 'ShareGroup', groupId };
      yield { type: 'Group', groupId, ...group };
      if (group.topology)
        yield { type: 'GroupTopology', groupId, topology: group.topology, earlier: group.earlierTopologies };
      for (const [, member] of inOrder(group.streamsMembers))
        yield { type: 'StreamsMember', groupId, ...member };
      for (const [, member] of inOrder(group.members)) yield { type: 'GroupMember', groupId, ...member };
      for (const [memberId, partitions] of inOrder(group.targets))
        yield { type: 'GroupTarget', groupId, memberId, partitions };
      for (const commits of inRecords(group.offsets))
        yield { type: isLogged ? 'LoggedGroupOffsets' : 'GroupOffsets', groupId, commits };
      for (const [transactionalId, offsets] of inOrder(group.pendingOffsets))
        for (const commits of inRecords(offsets))
          yield { type: 'PendingOffsets', groupId, transactionalId, commits };
    }
  },
});

/** Applies a record to its group, and creates the group if it does not exist. */
function changeGroup<Record extends { readonly groupId: string }>(
  change: (group: GroupImage, record: Record) => Partial<GroupImage>,
): (state: GroupsState, record: Record) => IndexedGroups {
  return (state, record) => {
    const group = state.groups.get(record.groupId) ?? emptyGroup(record.groupId);
    return replaceGroup(state, group, { ...group, ...change(group, record) });
  };
}

type IndexedGroups = Pick<GroupsState, 'groups' | 'groupIdsByTopic'>;

/** Sets or removes a group and updates `groupIdsByTopic`. */
function replaceGroup(
  state: IndexedGroups,
  before: GroupImage,
  after: GroupImage | undefined,
): IndexedGroups {
  const { id } = before;
  const groups = after ? state.groups.set(id, after) : state.groups.delete(id);
  let { groupIdsByTopic } = state;
  // Skip updating the `groupIdsByTopic` index if the group still has offsets for the same topics. Comparing
  // the number of topics is enough, because no metadata record adds one topic and removes another.
  if (after?.offsets.size === before.offsets.size && after.pendingOffsets === before.pendingOffsets)
    return { groups, groupIdsByTopic };
  const [had, has] = [topicIdsOf(before), topicIdsOf(after)];
  for (const topicId of new Set([...had, ...has])) {
    if (had.has(topicId) === has.has(topicId)) continue;
    const known = groupIdsByTopic.get(topicId) ?? persistentMap<string, true>();
    const groupIds = has.has(topicId) ? known.set(id, true) : known.delete(id);
    groupIdsByTopic =
      groupIds.size > 0 ? groupIdsByTopic.set(topicId, groupIds) : groupIdsByTopic.delete(topicId);
  }
  return { groups, groupIdsByTopic };
}

function topicIdsOf(group: GroupImage | undefined): ReadonlySet<string> {
  const topicIds = new Set(group?.offsets.keys());
  for (const offsets of group?.pendingOffsets.values() ?? [])
    for (const topicId of offsets.keys()) topicIds.add(topicId);
  return topicIds;
}

/**
 * Sets a group's `kind` from its `topology` and `classic` fields. Both are briefly set while an empty classic
 * group becomes a streams group, so `topology` is checked first.
 */
function withKind(group: GroupImage): GroupImage {
  if (group.kind === 'share') return group;
  if (group.topology) return { ...group, kind: 'streams' };
  return { ...group, kind: group.classic ? 'classic' : 'consumer' };
}

function emptyGroup(id: string): GroupImage {
  const { groupId, ...fields } = defaultOf(records.Group.fields)() as FieldsOf<typeof records, 'Group'>;
  return {
    id,
    ...fields,
    kind: 'consumer',
    owner: null,
    topology: null,
    earlierTopologies: [],
    streamsMembers: persistentMap(),
    members: persistentMap(),
    targets: persistentMap(),
    offsets: persistentMap(),
    pendingOffsets: persistentMap(),
  };
}

/** Finds the partition of `__consumer_offsets` that has a group's commits, as Kafka's clients do. */
export function offsetsPartitionOf(groupId: string): number {
  let hash = 0;
  for (let i = 0; i < groupId.length; i++) hash = (Math.imul(31, hash) + groupId.charCodeAt(i)) | 0;
  // Like Kafka, map Integer.MIN_VALUE to 0, because its absolute value overflows in Java.
  return hash === -0x8000_0000 ? 0 : Math.abs(hash) % OFFSETS_PARTITIONS;
}

function commitOffsets(
  state: GroupsState,
  { groupId, commits }: { readonly groupId: string; readonly commits: readonly Commit[] },
  entry: Entry,
): GroupsState {
  const { groups, groupShares, offsetsLogEnds } = state;
  const group = groups.get(groupId) ?? emptyGroup(groupId);
  if (offsetsLogEnds.length === 0) {
    const offsets = withCommits(group.offsets, commits, () => -1);
    return { ...replaceGroup(state, group, { ...group, offsets }), groupShares, offsetsLogEnds };
  }
  const partition = offsetsPartitionOf(groupId);
  const logEnds = entry.own(offsetsLogEnds);
  let logEnd = logEnds[partition] ?? 0;
  const offsets = withCommits(group.offsets, commits, () => logEnd++);
  logEnds[partition] = logEnd;
  return { ...replaceGroup(state, group, { ...group, offsets }), groupShares, offsetsLogEnds: logEnds };
}

/** Drops pending transactional offsets that a newer non-transactional commit supersedes. */
function withoutPending(
  state: GroupsState,
  { groupId, commits }: { readonly groupId: string; readonly commits: readonly Commit[] },
): GroupsState {
  const group = state.groups.get(groupId);
  if (!group || group.pendingOffsets.size === 0) return state;
  const pendingOffsets = group.pendingOffsets.map((offsets) =>
    offsets.withMutations((left) => {
      for (const { topicId, partition } of commits) {
        const ofTopic = left.get(topicId);
        if (ofTopic) left.set(topicId, ofTopic.delete(partition));
      }
    }),
  );
  return { ...state, groups: state.groups.set(groupId, { ...group, pendingOffsets }) };
}

/** Applies offset commits to a group's committed offsets. The last commit for each partition wins. */
function withCommits<C extends Commit>(
  before: Offsets,
  commits: readonly C[],
  logOffsetOf: (commit: C) => number,
): Offsets {
  return before.withMutations((next) => {
    // Consecutive commits of a topic share one copy of its map. Their order decides their log offsets.
    for (let at = 0; at < commits.length;) {
      const { topicId } = commits[at] as C;
      const ofTopic = next.get(topicId) ?? persistentMap<number, CommittedOffset>();
      const changed = ofTopic.withMutations((partitions) => {
        for (let commit = commits[at]; commit?.topicId === topicId; commit = commits[++at]) {
          const { partition, offset, leaderEpoch, metadata, commitTimestampMs } = commit;
          const logOffset = logOffsetOf(commit);
          partitions.set(partition, { offset, leaderEpoch, metadata, commitTimestampMs, logOffset });
        }
      });
      next.set(topicId, changed);
    }
  });
}

function commitsOf(offsets: Offsets): LoggedCommit[] {
  return inOrder(offsets).flatMap(([topicId, ofTopic]) =>
    inOrder(ofTopic).map(([partition, committed]) => ({ topicId, partition, ...committed })),
  );
}

/** Splits a group's commits into chunks that each fit in one record. */
function* inRecords(offsets: Offsets): Generator<LoggedCommit[]> {
  const commits = commitsOf(offsets);
  for (let i = 0; i < commits.length; i += COMMITS_PER_RECORD_MAX)
    yield commits.slice(i, i + COMMITS_PER_RECORD_MAX);
}
