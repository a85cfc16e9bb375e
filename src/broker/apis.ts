/**
 * Every API that a broker serves, except ApiVersions (served by the RPC server) and those of the quorum. An
 * API is served, and reported by `ApiVersions`, as soon as its handler is exported here.
 */

export * from './acl-apis.ts';
export { describeClientQuotas } from './client-quotas/describe.ts';
export { listConfigResources } from './config-resources.ts';
export * from './controller-apis.ts';
export { createTopics } from './create-topics.ts';
export { deleteRecords } from './delete-records.ts';
export { describeCluster } from './describe-cluster.ts';
export { describeConfigs } from './describe-configs.ts';
export { describeLogDirs } from './describe-log-dirs.ts';
export { describeProducers } from './describe-producers.ts';
export { describeQuorum } from './describe-quorum.ts';
export { describeTopicPartitions } from './describe-topic-partitions.ts';
export { updateFeatures } from './features.ts';
export { fetch } from './fetch.ts';
export { findCoordinator } from './find-coordinator.ts';
export * from './group-apis.ts';
export * from './group-members.ts';
export { initProducerId } from './init-producer-id.ts';
export { listOffsets } from './list-offsets.ts';
export * from './login-apis.ts';
export { metadata } from './metadata.ts';
export { offsetForLeaderEpoch } from './offset-for-leader-epoch.ts';
export { produce } from './produce.ts';
export { proxyConnection } from './proxy-connection.ts';
export { streamsGroupHeartbeat } from './streams-members.ts';
export * from './transaction-apis.ts';
export { writeTxnMarkers } from './write-txn-markers.ts';
