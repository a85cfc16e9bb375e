/**
 * The action of every call. Roles, the audit log and their documentation are derived from it. The actions are not part
 * of the declarations in `messages/`, because browsers download those. A node cannot serve an API that is missing here.
 */

import type { AnyApi, RequestOf } from '../api.ts';
import type { LeaveGroup } from '../messages/leave-group.ts';
import type { OffsetCommitRequest } from '../messages/offset-commit.ts';
import type { Complete } from '../schema.ts';

export const CALL_ACTIONS = {
  add: 'Appends records or adds jobs.',
  view: 'Changes nothing.',
  work: 'Consumes as a member of a group, or runs jobs and reports their outcomes.',
  manage: 'Changes or removes what others have stored, or administers the cluster.',
  copy: 'Takes a backup, or feeds a mirror or a standby.',
  session: "Affects only the caller's own connection.",
  node: 'Is sent only by nodes.',
} as const;

export type CallAction = keyof typeof CALL_ACTIONS;

export interface ApiAction {
  /** The least action of a request. Each call in `RunJobCalls` and `UpdateJobs` has its own. */
  readonly action: CallAction;
  /** Returns true for a request whose action is `manage` instead. */
  manages?(request: never): boolean;
  /** The role that permits a `copy` call. A target's calls write users, so no role of a source may include them. */
  readonly role?: 'backup' | 'standby-source' | 'standby-target';
  /** True for a repeated step of a longer operation. The audit log records its use, but not each request. */
  readonly isStep?: true;
  /** True if the items in the lists of a request are not changes of their own. The audit line omits them. */
  readonly isOneChange?: true;
  /** True if the response reveals users or permissions. The audit log records its use. */
  readonly isSensitive?: true;
}

/** A member leaves alone, and with its own id. */
const removesOthers = ({ members }: Complete<RequestOf<typeof LeaveGroup>>): boolean =>
  members.length > 1 || members[0]?.memberId === '';

export const API_ACTIONS: Readonly<Record<string, CallAction | ApiAction>> = {
  AcceptRecordLoss: 'manage',
  AddOffsetsToTxn: 'work',
  AddPartitionsToTxn: 'add',
  AddRaftVoter: 'manage',
  AllocateProducerIds: 'node',
  AlterClientQuotas: 'manage',
  AlterConfigs: 'manage',
  AlterConsoleSessions: 'node',
  AlterFreeze: 'manage',
  AlterMissedDeletions: { action: 'work', manages: ({ clears }: { readonly clears: boolean }) => clears },
  AlterPartition: 'node',
  AlterPartitionReassignments: 'manage',
  AlterRemoteLog: 'node',
  AlterReplicaLogDirs: 'manage',
  AlterRole: { action: 'manage', isOneChange: true },
  AlterShareGroupOffsets: 'manage',
  AlterUserScramCredentials: 'manage',
  ApiVersions: 'session',
  AppendEntries: 'node',
  BeginBackup: { action: 'copy', role: 'backup' },
  BeginRestore: 'manage',
  BrokerHeartbeat: 'node',
  BrokerRegistration: 'node',
  CheckAcls: 'view',
  ConfirmFrozen: { action: 'manage', isStep: true },
  ConsumerGroupDescribe: 'view',
  ConsumerGroupHeartbeat: 'work',
  CountRecords: 'view',
  CreateAcls: 'manage',
  CreateConsoleSession: 'session',
  CreateDelegationToken: 'session',
  CreatePartitions: 'manage',
  CreateTopics: 'manage',
  DeleteAcls: 'manage',
  DeleteGroups: 'manage',
  DeleteRecords: 'manage',
  DeleteShareGroupOffsets: 'manage',
  DeleteTopics: 'manage',
  DescribeAcls: { action: 'view', isSensitive: true },
  DescribeBackups: 'view',
  DescribeClientQuotas: 'view',
  DescribeCluster: 'view',
  DescribeConfigs: 'view',
  DescribeDelayTopic: 'view',
  DescribeDelegationToken: 'view',
  DescribeFreezes: 'view',
  DescribeGroups: 'view',
  DescribeHeldCut: { action: 'copy', role: 'standby-target', isStep: true },
  DescribeJobs: 'view',
  DescribeLogDirs: 'view',
  DescribeMirrors: 'view',
  DescribeMissedDeletions: 'view',
  DescribeProducers: 'view',
  DescribeQueueParts: 'view',
  DescribeQuorum: 'view',
  DescribeRedundancy: 'view',
  DescribeRestores: 'view',
  DescribeRewind: 'view',
  DescribeSessions: { action: 'view', isSensitive: true },
  DescribeShareGroupOffsets: 'view',
  DescribeSharePartition: 'view',
  DescribeStandbys: 'view',
  DescribeTopicOrigins: 'view',
  DescribeTopicPartitions: 'view',
  DescribeTransactions: 'view',
  DescribeUser: { action: 'view', isSensitive: true },
  DescribeUserScramCredentials: { action: 'view', isSensitive: true },
  DiscardShareRecords: 'manage',
  DrainKeyedWrites: { action: 'manage', isStep: true },
  ElectLeaders: 'manage',
  EndBackup: { action: 'copy', role: 'backup' },
  EndQuorumEpoch: 'node',
  EndConsoleSession: 'session',
  EndRestore: 'manage',
  EndSessions: 'manage',
  EndTxn: 'add',
  ExpireDelegationToken: 'session',
  Fetch: 'view',
  FindCoordinator: 'view',
  FindDeadLetters: 'view',
  GrantCredit: 'session',
  Heartbeat: 'work',
  IncrementalAlterConfigs: 'manage',
  InitProducerId: 'add',
  InstallSnapshot: 'node',
  JoinGroup: 'work',
  LeaveGroup: { action: 'work', manages: removesOthers },
  ListBackupOffsets: 'node',
  ListConfigResources: 'view',
  ListDelayedRecords: 'view',
  ListGroups: 'view',
  ListJobs: 'view',
  ListOffsets: 'view',
  ListPartitionReassignments: 'view',
  ListShareKeys: 'view',
  ListShareRecords: 'view',
  ListTransactions: 'view',
  LookupKeys: 'view',
  Metadata: 'view',
  MirrorHeartbeat: { action: 'copy', role: 'standby-target', isStep: true },
  MirrorPositions: { action: 'copy', role: 'standby-target', isStep: true },
  MirrorRecords: { action: 'copy', role: 'standby-target', isStep: true },
  MirrorTopics: { action: 'copy', role: 'standby-target' },
  OffsetCommit: {
    action: 'work',
    manages: ({ generationIdOrMemberEpoch }: OffsetCommitRequest) => generationIdOrMemberEpoch < 0,
  },
  OffsetDelete: 'manage',
  OffsetFetch: 'view',
  OffsetForLeaderEpoch: 'view',
  ProbeNode: 'node',
  ReadClock: 'node',
  Produce: 'add',
  PromoteDelayedRecords: 'manage',
  PromoteMirror: 'manage',
  ProxyConnection: 'node',
  Push: 'session',
  QueryJobs: 'view',
  QuorumHello: 'node',
  ReadBackupMetadata: { action: 'copy', role: 'backup', isStep: true },
  ReadBackupRecords: { action: 'copy', role: 'backup', isStep: true },
  ReadStandbyCut: { action: 'copy', role: 'standby-source', isStep: true },
  RecoverTopic: 'manage',
  RemoveRaftVoter: 'manage',
  RenewBackup: { action: 'copy', role: 'backup', isStep: true },
  RenewDelegationToken: 'session',
  ReportStandbyCut: { action: 'copy', role: 'standby-source', isStep: true },
  RestoreRecords: { action: 'manage', isStep: true },
  RestoreState: 'manage',
  RetireStandby: 'manage',
  ReverseMirror: 'manage',
  RewindMirror: 'manage',
  RotatePassword: { action: 'manage', isOneChange: true },
  RunJobCalls: 'add',
  SaslAuthenticate: 'session',
  SaslHandshake: 'session',
  SealStandby: 'manage',
  ShareAcknowledge: 'work',
  ShareFetch: 'work',
  ShareGroupDescribe: 'view',
  ShareGroupHeartbeat: 'work',
  SkipOffsets: { action: 'manage', isStep: true },
  StoreStandbyCut: { action: 'copy', role: 'standby-target', isStep: true },
  StreamsGroupDescribe: 'view',
  StreamsGroupHeartbeat: 'work',
  Subscribe: 'view',
  SyncGroup: 'work',
  TakeStandbyCut: { action: 'copy', role: 'standby-source', isStep: true },
  TxnOffsetCommit: 'work',
  UnregisterBroker: 'manage',
  AdmitBroker: 'manage',
  StartClusterOperation: 'manage',
  DescribeClusterOperation: 'view',
  CancelClusterOperation: 'manage',
  Unsubscribe: 'session',
  UpdateFeatures: { action: 'manage', isStep: true },
  UpdateJobs: 'add',
  Vote: 'node',
  WriteShareState: 'node',
  WriteTxnMarkers: 'manage',
};

/** @throws Error if the API has no declared action */
export function apiActionOf({ name }: Pick<AnyApi, 'name'>): ApiAction {
  const declared = API_ACTIONS[name];
  if (declared === undefined)
    throw new Error(`${name} has no action: add it to API_ACTIONS in src/core/protocol/access/actions.ts`);
  return typeof declared === 'string' ? { action: declared } : declared;
}

/** Schema lookups and compatibility checks are the only read-only POST requests. */
const READ_ONLY_POSTS = /^(\/contexts\/[^/]+)?\/(subjects\/[^/]+|compatibility\/.+)$/;

/** The action of a request to the schema registry. A new route that is not a GET counts as `manage`. */
export function registryActionOf({
  method,
  url,
}: {
  readonly method: string;
  readonly url: string;
}): CallAction {
  const isLookup = method === 'POST' && READ_ONLY_POSTS.test(url.split('?', 1)[0] ?? '');
  return isLookup || method === 'GET' || method === 'HEAD' ? 'view' : 'manage';
}
