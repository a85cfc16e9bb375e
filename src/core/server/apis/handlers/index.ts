/**
 * The APIs of the core, except ApiVersions (served by the RPC server), those of the quorum, and Produce, to which
 * features add steps. An API is served, and reported by `ApiVersions`, as soon as its handler is exported here.
 */

export { acceptRecordLoss } from './accept-record-loss.ts';
export { addOffsetsToTxn } from './add-offsets-to-txn.ts';
export { addPartitionsToTxn } from './add-partitions-to-txn.ts';
export { alterReplicaLogDirs } from './alter-replica-log-dirs.ts';
export * from './console-sessions.ts';
export { consumerGroupDescribe } from './consumer-group-describe.ts';
export { consumerGroupHeartbeat } from './consumer-group-heartbeat.ts';
export * from './controller-table.ts';
export { alterRole, createAcls } from './create-acls.ts';
export { createTopics } from './create-topics.ts';
export {
  createDelegationToken,
  describeDelegationToken,
  expireDelegationToken,
  renewDelegationToken,
} from './delegation-tokens.ts';
export { deleteAcls } from './delete-acls.ts';
export { deleteGroups } from './delete-groups.ts';
export { deleteRecords } from './delete-records.ts';
export { deleteTopics } from './delete-topics.ts';
export { describeAcls } from './describe-acls.ts';
export { describeClientQuotas } from './describe-client-quotas.ts';
export { describeCluster } from './describe-cluster.ts';
export { describeConfigs } from './describe-configs.ts';
export { describeGroups } from './describe-groups.ts';
export { describeLogDirs } from './describe-log-dirs.ts';
export { describeProducers } from './describe-producers.ts';
export { describeQuorum } from './describe-quorum.ts';
export { describeRedundancy } from './describe-redundancy.ts';
export { describeTopicOrigins } from './describe-topic-origins.ts';
export { describeTopicPartitions } from './describe-topic-partitions.ts';
export { describeTransactions } from './describe-transactions.ts';
export { describeUserScramCredentials } from './describe-user-scram-credentials.ts';
export { endTxn } from './end-txn.ts';
export { fetch } from './fetch.ts';
export { findCoordinator } from './find-coordinator.ts';
export { heartbeat } from './heartbeat.ts';
export { incrementalAlterConfigs } from './incremental-alter-configs.ts';
export { initProducerId } from './init-producer-id.ts';
export { joinGroup } from './join-group.ts';
export { leaveGroup } from './leave-group.ts';
export { listConfigResources } from './list-config-resources.ts';
export { listGroups } from './list-groups.ts';
export { listOffsets } from './list-offsets.ts';
export { listTransactions } from './list-transactions.ts';
export { metadata } from './metadata.ts';
export * from './missed-deletions.ts';
export { offsetCommit } from './offset-commit.ts';
export { offsetDelete } from './offset-delete.ts';
export { offsetFetch } from './offset-fetch.ts';
export { offsetForLeaderEpoch } from './offset-for-leader-epoch.ts';
export { probeNode } from './probe-node.ts';
export { proxyConnection } from './proxy-connection.ts';
export { readClock } from './read-clock.ts';
export { saslAuthenticate } from './sasl-authenticate.ts';
export { saslHandshake } from './sasl-handshake.ts';
export * from './sessions.ts';
export { streamsGroupDescribe } from './streams-group-describe.ts';
export { streamsGroupHeartbeat } from './streams-group-heartbeat.ts';
export { syncGroup } from './sync-group.ts';
export { txnOffsetCommit } from './txn-offset-commit.ts';
export { updateFeatures } from './update-features.ts';
export { writeTxnMarkers } from './write-txn-markers.ts';
