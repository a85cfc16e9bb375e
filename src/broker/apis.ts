/**
 * Every API that a broker serves, except ApiVersions (served by the RPC server) and those of the quorum. An
 * API is served, and reported by `ApiVersions`, as soon as its handler is exported here.
 */

export { addOffsetsToTxn } from './apis/add-offsets-to-txn.ts';
export { addPartitionsToTxn } from './apis/add-partitions-to-txn.ts';
export { consumerGroupDescribe } from './apis/consumer-group-describe.ts';
export { consumerGroupHeartbeat } from './apis/consumer-group-heartbeat.ts';
export * from './apis/controller-table.ts';
export { createAcls } from './apis/create-acls.ts';
export { createTopics } from './apis/create-topics.ts';
export { deleteAcls } from './apis/delete-acls.ts';
export { deleteGroups } from './apis/delete-groups.ts';
export { deleteRecords } from './apis/delete-records.ts';
export { deleteTopics } from './apis/delete-topics.ts';
export { describeAcls } from './apis/describe-acls.ts';
export { describeClientQuotas } from './apis/describe-client-quotas.ts';
export { describeCluster } from './apis/describe-cluster.ts';
export { describeConfigs } from './apis/describe-configs.ts';
export { describeGroups } from './apis/describe-groups.ts';
export { describeLogDirs } from './apis/describe-log-dirs.ts';
export { describeProducers } from './apis/describe-producers.ts';
export { describeQuorum } from './apis/describe-quorum.ts';
export { describeTopicPartitions } from './apis/describe-topic-partitions.ts';
export { describeTransactions } from './apis/describe-transactions.ts';
export { describeUserScramCredentials } from './apis/describe-user-scram-credentials.ts';
export { endTxn } from './apis/end-txn.ts';
export { fetch } from './apis/fetch.ts';
export { findCoordinator } from './apis/find-coordinator.ts';
export { heartbeat } from './apis/heartbeat.ts';
export { initProducerId } from './apis/init-producer-id.ts';
export { joinGroup } from './apis/join-group.ts';
export { leaveGroup } from './apis/leave-group.ts';
export { listConfigResources } from './apis/list-config-resources.ts';
export { listGroups } from './apis/list-groups.ts';
export { listOffsets } from './apis/list-offsets.ts';
export { listTransactions } from './apis/list-transactions.ts';
export { metadata } from './apis/metadata.ts';
export { offsetCommit } from './apis/offset-commit.ts';
export { offsetDelete } from './apis/offset-delete.ts';
export { offsetFetch } from './apis/offset-fetch.ts';
export { offsetForLeaderEpoch } from './apis/offset-for-leader-epoch.ts';
export { produce } from './apis/produce.ts';
export { proxyConnection } from './apis/proxy-connection.ts';
export { saslAuthenticate } from './apis/sasl-authenticate.ts';
export { saslHandshake } from './apis/sasl-handshake.ts';
export { streamsGroupHeartbeat } from './apis/streams-group-heartbeat.ts';
export { syncGroup } from './apis/sync-group.ts';
export { txnOffsetCommit } from './apis/txn-offset-commit.ts';
export { updateFeatures } from './apis/update-features.ts';
export { writeTxnMarkers } from './apis/write-txn-markers.ts';
