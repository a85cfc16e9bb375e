/**
 * The action of each API whose declaration has none. Browsers download the declarations of the core, of queues and of
 * live data, so their actions are here. A node cannot serve an API without an action.
 */

import type { AnyApi, RequestOf } from '../api.ts';
import type { LeaveGroup } from '../messages/leave-group.ts';
import type { OffsetCommitRequest } from '../messages/offset-commit.ts';
import type { Complete } from '../schema.ts';
import type { ApiAction, CallAction } from './action.ts';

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
  DescribeClientQuotas: 'view',
  DescribeCluster: 'view',
  DescribeConfigs: 'view',
  DescribeDelayTopic: 'view',
  DescribeDelegationToken: 'view',
  DescribeFreezes: 'view',
  DescribeGroups: 'view',
  DescribeJobs: 'view',
  DescribeLogDirs: 'view',
  DescribeMissedDeletions: 'view',
  DescribeProducers: 'view',
  DescribeQueueParts: 'view',
  DescribeQuorum: 'view',
  DescribeRedundancy: 'view',
  DescribeSessions: { action: 'view', isSensitive: true },
  DescribeShareGroupOffsets: 'view',
  DescribeSharePartition: 'view',
  DescribeTopicOrigins: 'view',
  DescribeTopicPartitions: 'view',
  DescribeTransactions: 'view',
  DescribeUser: { action: 'view', isSensitive: true },
  DescribeUserScramCredentials: { action: 'view', isSensitive: true },
  DiscardShareRecords: 'manage',
  DrainKeyedWrites: { action: 'manage', isStep: true },
  ElectLeaders: 'manage',
  EndQuorumEpoch: 'node',
  EndConsoleSession: 'session',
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
  ProxyConnection: 'node',
  Push: 'session',
  QueryJobs: 'view',
  QuorumHello: 'node',
  RemoveRaftVoter: 'manage',
  RenewDelegationToken: 'session',
  RotatePassword: { action: 'manage', isOneChange: true },
  RunJobCalls: 'add',
  SaslAuthenticate: 'session',
  SaslHandshake: 'session',
  ShareAcknowledge: 'work',
  ShareFetch: 'work',
  ShareGroupDescribe: 'view',
  ShareGroupHeartbeat: 'work',
  StreamsGroupDescribe: 'view',
  StreamsGroupHeartbeat: 'work',
  Subscribe: 'view',
  SyncGroup: 'work',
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
export function apiActionOf({ name, action }: Pick<AnyApi, 'name' | 'action'>): ApiAction {
  const declared = action ?? API_ACTIONS[name];
  if (declared === undefined) throw new Error(`${name} has no action: give its declaration one`);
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
