/**
 * The action of every call. Roles, the audit log and their documentation are derived from it. The actions are not part
 * of the declarations in `messages/`, because browsers download those. A node cannot serve an API that is missing here.
 */

import type { AnyApi, RequestOf } from '../api.ts';
import type { LeaveGroup } from '../messages/leave-group.ts';
import type { OffsetCommitRequest } from '../messages/offset-commit.ts';
import { JOB_COMMAND, type JobCommand } from '../messages/update-jobs.ts';
import type { JobChange } from '../queues/job-calls.ts';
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
    throw new Error(`${name} has no action: add it to API_ACTIONS in src/protocol/access/actions.ts`);
  return typeof declared === 'string' ? { action: declared } : declared;
}

/** The calls of `RunJobCalls`. All calls of `QueryJobs` have the action of that API. */
export const JOB_CALL_ACTIONS: Readonly<Record<JobChange, CallAction>> = {
  add: 'add',
  claim: 'work',
  permit: 'work',
  renew: 'work',
  finish: 'work',
  release: 'work',
  suspend: 'work',
  recoverStalled: 'work',
  progress: 'work',
  log: 'work',
  advanceSchedule: 'work',
  throttle: 'work',
  publish: 'work',
  outbox: 'work',
  deliver: 'work',
  retry: 'manage',
  retryAll: 'manage',
  promote: 'manage',
  reschedule: 'manage',
  reprioritize: 'manage',
  update: 'manage',
  trimLog: 'manage',
  remove: 'manage',
  purge: 'manage',
  removeIdleChildren: 'manage',
  leaveParent: 'manage',
  drain: 'manage',
  clean: 'manage',
  obliterate: 'manage',
  endDeduplication: 'manage',
  setSchedule: 'manage',
  removeSchedule: 'manage',
  configure: 'manage',
  trimEvents: 'manage',
};

/** The `configure` call of BullMQ's `Queue` constructor, or the empty one that only creates a queue. */
const ANNOUNCEMENT = /^\{"settings":\[(\["eventsMax","\d+"\],\["version","[\w:.+-]+"\])?\]\}$/;

/** Returns the action of an encoded call without parsing it. An unknown call counts as `manage`. */
export function jobCallActionOf({
  name,
  args,
}: {
  readonly name: string;
  readonly args: string;
}): CallAction {
  if (name === 'configure' && ANNOUNCEMENT.test(args)) return 'add';
  return Object.hasOwn(JOB_CALL_ACTIONS, name) ? JOB_CALL_ACTIONS[name as JobChange] : 'manage';
}

export type JobCommandName = keyof typeof JOB_COMMAND;

/** The commands of `UpdateJobs`, which a transaction writes to the status topic instead. */
export const JOB_COMMAND_ACTIONS: Readonly<Record<JobCommandName, CallAction>> = {
  add: 'add',
  addChildren: 'add',
  addClaimable: 'add',
  flush: 'add',
  start: 'work',
  progress: 'work',
  complete: 'work',
  completeWithoutResult: 'work',
  retry: 'work',
  postpone: 'work',
  fail: 'work',
  moved: 'work',
  placed: 'work',
  release: 'work',
  suspend: 'work',
  cancel: 'manage',
  drain: 'manage',
  redriven: 'manage',
  update: 'manage',
  reschedule: 'manage',
  promote: 'manage',
  rerun: 'manage',
  purged: 'manage',
  clean: 'manage',
};

export const JOB_COMMAND_NAMES: ReadonlyMap<number, JobCommandName> = new Map(
  Object.entries(JOB_COMMAND).map(([name, type]) => [type, name as JobCommandName]),
);

/** An unknown command counts as `manage`. */
export function jobCommandActionOf({ type, lease }: Pick<JobCommand, 'type' | 'lease'>): CallAction {
  // Only the worker that runs the job has its lease.
  if (type === JOB_COMMAND.update && lease !== '') return 'work';
  const name = JOB_COMMAND_NAMES.get(type);
  return name === undefined ? 'manage' : JOB_COMMAND_ACTIONS[name];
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
