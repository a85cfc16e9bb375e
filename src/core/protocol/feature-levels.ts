import { type ErrorName, KafkaError } from './errors/errors.ts';

/**
 * The features that nodes of an older release cannot handle, and the feature level that enables each. The cluster's
 * level is the highest protocol version that all of its nodes support, like Kafka's `metadata.version` (KIP-778).
 * The table in docs/operations/upgrade.md is generated from this one, including the comments.
 */
export const FEATURE_LEVEL = {
  /** Adding and removing voters: the metadata log stores the voter set. */
  voterSets: 3,
  /** A broker can take a single corrupt replica offline. */
  offlineReplicas: 3,
  /** Checksums on WebSocket messages, negotiated per connection. */
  messageChecksums: 3,
  /** Consumer groups that use the classic protocol. */
  classicGroups: 4,
  /** Subscriptions by regular expression. */
  patternSubscriptions: 4,
  /** Committed offsets can be read from `__consumer_offsets`. */
  offsetsTopic: 4,
  /** Topics accept `cleanup.policy=compact`. Compaction itself starts at level 6. */
  cleanupPolicy: 4, // Older nodes would apply retention anyway.
  /** Transactions. */
  transactions: 5,
  /** The log cleaner compacts topics. */
  compaction: 6, // Older nodes cannot recover from a crash during a segment swap.
  /** Partition reassignment, including rebalancing and draining. */
  reassignment: 6,
  /** Replica placement takes into account which nodes share a `machine`. */
  machines: 6,
  /** Consumers fetch from a follower in their rack (KIP-392). */
  fetchFromFollower: 6,
  /** SCRAM users. */
  scramUsers: 6,
  /** ACLs. */
  acls: 6,
  /** Client quotas. */
  quotas: 6,
  /** Dynamic broker configs. */
  brokerConfigs: 6,
  /** The metadata log stores the principal of each group member. */
  memberPrincipals: 7,
  /** Streams groups (KIP-1071). */
  streamsGroups: 8,
  /** Followers write with direct I/O. */
  segmentPadding: 9, // Older nodes would mistake the padding in a segment for corruption.
  /** Groups and transactional ids record their creator. The Odradek consumer chooses its session timeout. */
  owners: 10,
  /** Topics can validate the schema ids of produced records. */
  schemaValidation: 11, // An older leader would accept any record.
  /** Share groups (KIP-932), group configs, queues and delay topics. */
  shareGroups: 12,
  /** ACLs that apply only to some record keys. */
  keyAcls: 12,
  /** Followers of idle partitions fetch only twice a minute. */
  idleFetches: 12, // An older leader would remove them from the ISR at the next write.
  /** Unregistering a retired broker. */
  unregisterBroker: 13,
  /** Tiered storage. */
  tieredStorage: 13,
  /** Online backup and restore. */
  backups: 13,
  /** Standby tasks, warm-up, query endpoints and topology updates in streams groups. */
  streamsStandbys: 13,
  /** Crash recovery starts at a checkpoint inside the active segment. */
  segmentCheckpoints: 13, // An older node would truncate a log without removing its checkpoint.
  /** Retention on a full disk moves records within the file of their segment. */
  segmentShifts: 24, // An older node would not recover such a file.
  /** Single jobs and dead letters are erased in the middle of their log. */
  erasedBatches: 24, // An older leader would count too few dead letters.
  /** Lookups by key, and the topic config `key.index.enable`. */
  keyLookups: 14,
  /** The controller confirms a read index with the voters. */
  confirmedReadIndex: 14, // An older one ignores `isLinearizable`.
  /** A producer id is usable only by the principal that received it. */
  producerIdOwners: 14,
  /** Key patterns of ACLs accept lists and nested claims. */
  structuredClaims: 14, // An older node would grant nothing for them.
  /** Idempotency keys of the HTTP API are found through the key index, and need no memory. */
  indexedIdempotencyKeys: 14, // An older node reads only the first claim of a batch.
  /** The ids of Server-Sent Events stay short on topics with many partitions. */
  shortEventIds: 14, // An older node would reject such an id.
  /** Clients retry an authentication that fails with a retriable error. */
  retriableAuthentication: 14,
  /** The Idempotency-Key of a webhook does not cover its headers. */
  resignedWebhooks: 15, // An older node would reject every retry of such a request.
  /** A worker keeps the locks of its jobs through reconnections and leader changes. */
  jobLeases: 15,
  /** Tracked jobs: unique ids, statuses, cancellation in every state, and flows. */
  trackedJobs: 15,
  /** Schedules by interval, schedules that skip ticks, and the topic config `queue.name`. */
  queueOperations: 15, // An older leader would deliver such a schedule once, as a delayed job.
  /** A restored topic remembers the topic that it continues, so that sinks write no record twice. */
  topicOrigins: 15,
  /** The topic configs `delay.schedules.paused` and `queue.finished.retention.ms`. */
  restorableQueues: 15,
  /** A backup is rejected if a location that held earlier backups is empty. */
  backupLocations: 15,
  /** The only replica of a partition keeps serving the records around a corrupt range. */
  corruptRanges: 15, // An older node would skip the range silently.
  /** Tiered storage detects copies of the cluster, and a move to another store. */
  tierOwnership: 15,
  /** Small writes to all partitions of a node share one journal. */
  journal: 16, // An older node would not replay it after a crash.
  /** Mirrors copy topics from another cluster, with the same offsets. */
  mirrors: 16, // An older node would accept writes to a mirrored topic.
  /** Nodes probe each other, and the controller moves work away from one with a faulty network or a slow disk. */
  degradedBrokers: 17,
  /** The record of a tracked job keeps its value and options: lists, updates, per-job attempts and larger flows. */
  jobRecords: 18,
  /** Standby clusters: consistent cuts, planned switches and reversed links. */
  standbys: 19,
  /** Cluster-wide defaults for groups and for more topic configs. */
  clusterDefaults: 20, // An older node would ignore them.
  /** The topic config `compression.type` takes effect, unless it was set below this level. */
  topicCompression: 20, // An older leader would ignore it.
  /** The topic config `key.partitioner`. */
  keyPartitioner: 20, // An older leader would accept misplaced keys.
  /** Claimable jobs, on which `odradek/bullmq` runs, and the logs of tracked jobs. */
  claimableJobs: 21,
  /** A failed tracked job whose worker has lost its lock becomes a dead letter without waiting for another worker. */
  ticketRejection: 22,
  /** The description of a queue says why it rejects new jobs. */
  jobShortages: 23,
  /** The limits of a queue apply to the sum of its records and its claimable jobs. */
  queueLimiters: 23,
  /** Large flows are cancelled, retried and removed in slices. */
  jobCascades: 23, // An older leader would not finish them.
  /** Leaders find delayed jobs and dead letters by their id. */
  jobLookups: 23,
  /** A share group can serve its keys in turn, with limits per key. */
  keyFairness: 23,
  /** Counts, lists, removals and retries cover the jobs of every API. */
  allJobs: 23, // An older owner cannot remove a single job, and would drop the time at which a job became ready.
  /** A transaction, such as that of an outbox, adds claimable jobs and gets receipts for tracked ones. */
  committedJobs: 23, // An older leader would discard such a job.
  /** Roles are metadata records, and some permit only one action. */
  roles: 24,
  /** A promotion copies the last commit of each transactional id. */
  copiedCommits: 24,
  /** The cluster-wide configs `default.replication.factor` and `dead.broker.replacement.ms`. */
  scaling: 24, // An older controller would ignore them.
  /** Passwords have ids and can be rotated, and an operator can end sessions. */
  sessions: 24,
  /** The topic configs that no client has set are marked, and described as defaults. */
  impliedConfigs: 24,
  /** `__consumer_offsets` has tombstones for deleted groups and offsets. */
  offsetTombstones: 24,
  /** A replica that returns with an older disk does not lead, and followers keep their committed records. */
  outdatedReplicas: 25,
  /** A removed node stays out of the cluster until an operator adds it. */
  removedBrokers: 25,
  /** Nodes compare their clocks, and delete only by a time on which a majority agrees. */
  agreedTime: 25,
  /** Nodes compare their settings for security, retention, erasure and defaults. */
  comparedSettings: 25,
  /** The metadata log marks each disk sector, so that recovery tells a torn write from corruption exactly. */
  sectorMarks: 25,
  /** The owner of tracked jobs withdraws the second copy of a ticket. */
  ticketCopies: 25,
  /** A status topic records where stray tickets may be, so that a new owner does not search the backlog. */
  strayNotes: 25,
  /** A consumer can ask for a longer time to reconnect. */
  disconnectGrace: 25, // An older coordinator would remove it while it still returns records.
  /** The controller runs scaling, removals, drains and rebalances, and the metadata records their progress. */
  operations: 26,
  /** A node reports the impact of the failure of a node, machine or rack on all topics. */
  redundancyReports: 26,
  /** The cluster remembers which groups have missed tombstones, and their sinks stop. */
  missedDeletions: 26,
  /** The owner of tracked jobs writes its dead letters in transactions. */
  letterNotices: 26, // An older owner would ignore the notice, and write the letter again.
  /** A worker can postpone a job without spending a rate limit. */
  unstartedJobs: 26, // An older leader counts the delivery.
};

/** The start of a message, such as "backups require". */
export type Requirement = `${string} require${'' | 's'}`;

/** Returns the message for a feature that the cluster's level does not enable yet. */
export const levelMessage = (level: number, what: Requirement): string =>
  `${what} feature level ${level}; upgrade the nodes that "odradek cluster describe" names`;

/** @throws KafkaError if the cluster is below `level`. `reason` states what an older node would do wrong. */
export function requireLevel(
  { featureLevel }: { readonly featureLevel: number },
  level: number,
  what: Requirement,
  { code = 'UNSUPPORTED_VERSION', reason }: { readonly code?: ErrorName; readonly reason?: string } = {},
): void {
  if (featureLevel < level)
    throw new KafkaError(code, levelMessage(level, what) + (reason ? `: ${reason}` : ''));
}
