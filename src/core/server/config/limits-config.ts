/** The config keys under `limits`, and the numeric types that other keys share with them. */
import * as z from 'zod';
import { CONTROLLER_DEFAULTS } from '../../cluster/controller/config.ts';
import { GROUP_LIMITS } from '../../cluster/coordinator/limits.ts';
import { TRANSACTION_LIMITS } from '../../cluster/coordinator/transactions/limits.ts';
import { REGEX_SIZE_MAX } from '../../platform/text/patterns.ts';
import { MESSAGE_LIMITS } from '../../protocol/encoding/message-limits.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import { END_USER_LIMITS } from '../../security/end-user-limiter.ts';
import { KEYS_PER_PATTERN_MAX } from '../../security/permissions.ts';
import { DEFAULT_LOG_LIMITS } from '../../storage/log/log-config.ts';

const integer = (low: number, high: number) => z.int().min(low).max(high);
export const count = integer;
/** A duration in milliseconds. The key's name must end in `Ms` for values with a unit (`10s`) to be accepted. */
export const ms = integer;
/** A size in bytes. The key's name must contain `Bytes` for values with a unit (`16MiB`) to be accepted. */
const bytes = (low: number) => integer(low, 2_000_000_000);

export const limits = z.strictObject({
  requestBytesMax: bytes(1024)
    .default(100 * 1024 * 1024)
    .describe(
      "The maximum size of a request. A request must also fit within `limits.connectionBuffersBytesMax`. Equivalent to Kafka's `socket.request.max.bytes`.",
    ),
  decompressedBytesMax: bytes(1024 * 1024)
    .default(100 * 1024 * 1024)
    .describe(
      'The maximum total size to which the batches of one produce request may decompress during validation. A single batch is also limited to 64 MiB. To contain decompression bombs, output beyond 64 times the compressed size is also limited to this many bytes per second on each node. It also limits the size to which schemas and a key in the query expand the records of one HTTP request.',
    ),
  delayedRecordsMax: count(0, 50_000_000)
    .default(10_000_000)
    .describe(
      'The maximum number of delayed records, schedules and ids within their deduplication window in all delay topics that a node leads. Each needs 60 to 120 bytes of memory. A failover can exceed the limit; new records are then rejected. With edition 2027, topics with less than half as many as the largest one may together exceed it by 10%.',
    ),
  trackedJobsBytesMax: bytes(1024)
    .default(512 * 1024 * 1024)
    .describe(
      'The memory for the tracked jobs of all status topics on a node. Jobs are on disk, so only running ones (about 1 kB each) and caches need it. At the limit, the queues that use the most reject new jobs. No job is deleted to free memory.',
    ),
  subscriptionEntriesMax: count(1, 1_000_000_000)
    .default(5_000_000)
    .describe(
      'The maximum total size of the push subscriptions on a node. A subscription counts as 10 entries, plus one for each partition, and one for every 100 bytes of memory that its keys, key prefixes and `last` need (see `endUserSubscriptionBytesMax`). Further subscribers are sent to another node.',
    ),
  subscriptionEntriesPerConnectionMax: count(1, 1_000_000_000)
    .default(200_000)
    .describe(
      'The maximum total size of the push subscriptions of one connection, counted as for `subscriptionEntriesMax`.',
    ),
  filterReplayBytesPerSecMax: count(1024, 2 ** 31 - 1)
    .default(64 * 2 ** 20)
    .describe(
      'The maximum bytes of history per second, after decompression, that a node scans for subscribers with a key filter. Subscribers that have reached the end of the log are not limited.',
    ),
  httpBodyBytesMax: count(1024, 2 ** 27)
    .default(4 * 2 ** 20)
    .describe(
      'The maximum size of a request body in the HTTP API, or of one record in a REST Proxy v3 stream.',
    ),
  httpBodyTimeoutMs: ms(100, 3600 * 1000)
    .default(10_000)
    .describe(
      'The time that a client has to send a request body to the HTTP API, or the rest of a record that it has begun in a REST Proxy v3 stream. After that, the request fails with 408.',
    ),
  httpDecodedBytesMax: bytes(1024 * 1024)
    .default(256 * 2 ** 20)
    .describe(
      'The maximum memory that the parsed JSON of one HTTP request may need, estimated before it is parsed. Further requests of services wait while half of it is in use. A stored value that needs more is returned as text or base64.',
    ),
  httpInFlightBytesMax: count(2 ** 16, 2 ** 31 - 1)
    .default(64 * 2 ** 20)
    .describe(
      'The maximum total size of the HTTP API bodies of services that a node processes at once. Each counts as at least 64 KiB, and one principal can use half of the limit. Further requests get the status 429.',
    ),
  idempotencyKeysMax: count(1, 10_000_000)
    .default(1_000_000)
    .describe(
      `The maximum number of unexpired \`Idempotency-Key\` values that a node keeps in memory, which it does only below feature level ${FEATURE_LEVEL.indexedIdempotencyKeys}. One principal, and all end users together, can use half of them. Requests with further keys get the status 429.`,
    ),
  requestEntriesMax: count(1000, 100_000_000)
    .default(MESSAGE_LIMITS.requestEntriesMax)
    .describe(
      'The maximum total number of topics, partitions and other list entries in one client request. Every 100 bytes of a string count as one additional entry. Records are not counted. An HTTP request may have this many records, and name one schema for every 1,000.',
    ),
  responseBytesMax: bytes(64 * 1024)
    .default(MESSAGE_LIMITS.responseBytesMax)
    .describe(
      'The maximum size of a response to a client, excluding fetched records. A larger response is replaced by an error.',
    ),
  regexSizeMax: count(100, 1_000_000)
    .default(REGEX_SIZE_MAX)
    .describe(
      'The maximum size of a regular expression sent by a client, in characters after repetitions are expanded: `a{1000}` counts as 1,000. This also bounds the cost of matching.',
    ),
  connectionsMax: count(1, 1_000_000)
    .default(10_000)
    .describe(
      "The maximum number of open connections per listener. Further client connections are refused; other nodes are exempt. Corresponds to Kafka's `max.connections`.",
    ),
  connectionsPerAddressMax: count(1, 1_000_000)
    .default(1_000_000)
    .describe(
      "The maximum number of open connections from one IP address, across all ports. Further client connections are refused; other nodes are exempt. Equivalent to Kafka's `max.connections.per.ip`.",
    ),
  connectionRateMax: count(1, 1_000_000)
    .default(1_000_000)
    .describe(
      "The maximum number of new connections per second. Further client connections are refused; other nodes are exempt. Corresponds to Kafka's `max.connection.creation.rate`.",
    ),
  connectionRatePerAddressMax: count(1, 1_000_000)
    .default(1_000_000)
    .describe(
      'The maximum number of new connections per second from one IP address. Further client connections are refused; other nodes are exempt.',
    ),
  connectionsPerPrincipalMax: count(1, 1_000_000)
    .default(1_000_000)
    .describe(
      'The maximum number of open connections per authenticated user. Further connections are refused.',
    ),
  connectionRatePerPrincipalMax: count(1, 1_000_000)
    .default(1_000_000)
    .describe(
      'The maximum number of connections per second that may authenticate as the same user. Further connections are refused.',
    ),
  endUserRecordBytesMax: bytes(64)
    .default(END_USER_LIMITS.endUserRecordBytesMax)
    .describe(
      'The maximum size of a record, after decompression, that an end user may write. An end user is a principal whose access comes only from ACLs with a key pattern or, if it has a token, from ACLs for `User:*`.',
    ),
  endUserKeysPerPatternMax: count(1, 10_000)
    .default(KEYS_PER_PATTERN_MAX)
    .describe(
      'The maximum number of keys or prefixes that one key pattern of an ACL grants to a token with a list claim, as in `team/{groups}/*`. With a longer list, the pattern grants nothing.',
    ),
  endUserRequestBytesMax: bytes(1024)
    .default(END_USER_LIMITS.endUserRequestBytesMax)
    .describe('The maximum size of a request from an end user.'),
  endUserRequestEntriesMax: count(1000, 100_000_000)
    .default(END_USER_LIMITS.endUserRequestEntriesMax)
    .describe(
      'The maximum number of list entries in a request from an end user, or from a client that has yet to authenticate. They are counted as for `limits.requestEntriesMax`.',
    ),
  endUserHttpDecodedBytesMax: bytes(1024 * 1024)
    .default(END_USER_LIMITS.endUserHttpDecodedBytesMax)
    .describe(
      'The maximum memory for the parsed JSON of an HTTP request from an end user, estimated before it is parsed. It also limits what schemas expand and decode, and the history of a key.',
    ),
  endUserRequestTimeoutMs: ms(100, 3600 * 1000)
    .default(END_USER_LIMITS.endUserRequestTimeoutMs)
    .describe(
      'The time that an end user has to send the rest of a WebSocket or Kafka request that it has begun. After that, its connection is closed.',
    ),
  endUserRequestRateMax: count(1, 1_000_000)
    .default(END_USER_LIMITS.endUserRequestRateMax)
    .describe(
      'The maximum number of requests per second from one end user to a node, averaged over five seconds. Further requests wait, or get the status 429 over HTTP.',
    ),
  endUserBytesPerSecMax: bytes(1024)
    .default(END_USER_LIMITS.endUserBytesPerSecMax)
    .describe(
      'The maximum bytes per second, after decompression, that one end user may send to a node, averaged over five seconds. Further requests wait, or get the status 429 over HTTP.',
    ),
  endUserWorkMsPerSecMax: ms(1, 1000)
    .default(END_USER_LIMITS.endUserWorkMsPerSecMax)
    .describe(
      "The maximum CPU time per second that a node's main thread spends on the requests of one end user, averaged over 20 seconds. Further requests wait, or get the status 429 over HTTP.",
    ),
  endUserConnectionsMax: count(1, 1_000_000)
    .default(END_USER_LIMITS.endUserConnectionsMax)
    .describe(
      'The maximum number of connections and HTTP streams of one end user to a node. Further ones are refused.',
    ),
  endUserSubscriptionsMax: count(1, 1_000_000)
    .default(END_USER_LIMITS.endUserSubscriptionsMax)
    .describe('The maximum number of subscriptions of one end user on a node, over all its connections.'),
  endUserSubscriptionBytesMax: bytes(16 * 1024)
    .default(END_USER_LIMITS.endUserSubscriptionBytesMax)
    .describe(
      'The maximum memory for the subscriptions of one end user on a node. A subscription needs 2,500 bytes, plus 250 for each partition, 150 and its length for each key, 500 and twice its length for each key prefix, and 100 for each record of `last`.',
    ),
  endUsersSubscriptionBytesMax: bytes(16 * 1024)
    .default(END_USER_LIMITS.endUsersSubscriptionBytesMax)
    .describe(
      'The maximum memory for the subscriptions of all end users on a node, counted as for `endUserSubscriptionBytesMax`. At the limit, a new subscription replaces those of a user who holds more, or is sent to another node.',
    ),
  endUsersWorkMsPerSecMax: ms(1, 1000)
    .default(END_USER_LIMITS.endUsersWorkMsPerSecMax)
    .describe(
      "The maximum time per second that a node's main thread spends on the requests of all end users together. Near the limit, the users who have caused the most work wait first. On a loaded node, users who average more than 5 ms per second share a tenth of it, and users whose requests keep being rejected share 2%.",
    ),
  endUsersConnectionsPercentMax: count(1, 100)
    .default(END_USER_LIMITS.endUsersConnectionsPercentMax)
    .describe(
      'The percentage of `limits.connectionsMax` that all end users together may use. At the limit, a new connection replaces one of the user who has the most, or is refused.',
    ),
  endUsersProducersMax: count(100, 100_000_000)
    .default(100_000)
    .describe(
      'The maximum number of producer states, at about 500 bytes each, that a node keeps for writers with a key pattern in all partitions together. It is enforced like `limits.producerStatesMax`. Once half of it is in use, one user gets at most 1%.',
    ),
  endUsersBufferBytesMax: bytes(1024 * 1024)
    .default(END_USER_LIMITS.endUsersBufferBytesMax)
    .describe(
      'The maximum memory for the requests and unsent responses of all end users and unauthenticated clients together, and at most half of `limits.connectionBuffersBytesMax`. When it is exceeded, a connection of the user who holds the most is closed.',
    ),
  loginTimeoutMs: ms(100, 3600 * 1000)
    .default(10_000)
    .describe(
      'The time that a client has to authenticate on a listener that requires authentication. After that, its connection is closed.',
    ),
  bytesBeforeLoginMax: bytes(1024)
    .default(1024 * 1024)
    .describe(
      'The maximum number of bytes that a client may send before it authenticates, on a listener that requires authentication. This is also the maximum size of a SASL message.',
    ),
  loginFailureRatePerAddressMax: count(1, 1_000_000)
    .default(10)
    .describe(
      'The maximum number of failed SASL and HTTP password authentications per second from one IP address. Further passwords are rejected without being checked. Tokens are neither counted nor limited.',
    ),
  inFlightRequestsMax: count(1, 10_000)
    .default(100)
    .describe(
      'The maximum number of requests in progress per connection. At the limit, the node stops reading from the connection (backpressure).',
    ),
  connectionIdleTimeoutMs: ms(60_000, 24 * 3600 * 1000)
    .default(10 * 60 * 1000)
    .describe(
      'The time after which an idle connection is closed. A connection is idle while no message is sent in either direction.',
    ),
  connectionBuffersBytesMax: bytes(1024 * 1024)
    .default(256 * 1024 * 1024)
    .describe(
      'The maximum memory that all connections together may use for unsent responses and partly received requests. Fetch responses get smaller, and producers are slowed down, before it is reached. When it is exceeded, the connection that uses the most is closed.',
    ),
  producerStatesMax: count(1000, 100_000_000)
    .default(DEFAULT_LOG_LIMITS.producerStatesMax)
    .describe(
      'The maximum number of producer states on a node. An idempotent producer has one, of 300 to 600 bytes, in each partition that it writes to. At the limit, states that have been idle for `limits.producerRetryWindowMs` are evicted. If there are none, new producers are rejected with a retriable error. After a restart, and as a follower, a node can hold twice as many.',
    ),
  tailCacheBytesMax: bytes(0)
    .default(8 * 1024 * 1024)
    .describe(
      'The maximum memory for caching the newest batches of all partitions. Within this limit, the cache grows with the lag of consumers and followers.',
    ),
  readCacheBytesMax: bytes(1024 * 1024)
    .default(DEFAULT_LOG_LIMITS.readCacheBytesMax)
    .describe(
      'The maximum memory for sharing disk reads among consumers and followers that catch up together.',
    ),
  shareCacheBytesMax: bytes(8 * 1024 * 1024)
    .default(48 * 1024 * 1024)
    .describe('The maximum memory for caching the batches that share groups and queues are delivering.'),
  unwrittenBytesMax: bytes(1024 * 1024)
    .default(DEFAULT_LOG_LIMITS.unwrittenBytesMax)
    .describe(
      'The maximum memory, beyond `limits.tailCacheBytesMax`, for batches that wait for the disk. Further writes are rejected with a retriable error.',
    ),
  fetchSessionPartitionsMax: count(1, 100_000_000)
    .default(100_000)
    .describe(
      'The maximum total number of partitions in the incremental fetch sessions of consumers on a node. Further consumers send full fetch requests.',
    ),
  keyIndexMemoryBytesMax: bytes(0)
    .default(32 * 1024 * 1024)
    .describe(
      'The maximum memory for the cached blocks and the newest entries of all key indexes. The default holds the Bloom filters of about ten million keys. With more keys, lookups read filters from the page cache or the disk.',
    ),
  directBytesPerSecondMin: bytes(0)
    .default(32 * 1024)
    .describe(
      'The write rate per partition, in bytes per second, at which a follower switches to direct I/O (`O_DIRECT`) and bypasses the page cache. Requires Linux 6.7 or later. 0 disables direct I/O.',
    ),
  fetchBytesMax: bytes(1024)
    .default(8 * 1024 * 1024)
    .describe(
      'The maximum size of the records that a follower requests in one fetch. A larger batch is still replicated.',
    ),
  diskFreeBytesMin: bytes(0)
    .default(1024 * 1024 * 1024)
    .describe(
      'The free disk space below which the node rejects new records, to reserve the rest for the metadata log. The reserve is capped at 5% of the disk. With 0, records are accepted until the disk is full.',
    ),
  retentionCheckMs: ms(100, 24 * 3600 * 1000)
    .default(60_000)
    .describe(
      "The interval at which each topic's `retention.ms` and `retention.bytes` are enforced. Equivalent to Kafka's `log.retention.check.interval.ms`.",
    ),
  tieredUploadIntervalMs: ms(100, 24 * 3600 * 1000)
    .default(900_000)
    .describe(
      'The time after which the records of a tiered partition are uploaded even though their segment is not full. Each upload is a request to the object store.',
    ),
  tieredUploadsMax: count(1, 64)
    .default(4)
    .describe('The maximum number of segments that the node uploads to tiered storage at the same time.'),
  tieredSweepIntervalMs: ms(100, 7 * 24 * 3600 * 1000)
    .default(21_600_000)
    .describe(
      'The interval at which the controller lists all objects of tiered storage to delete the orphans of failed uploads. Expired segments are deleted sooner.',
    ),
  trashDelayMs: ms(0, 24 * 3600 * 1000)
    .default(60_000)
    .describe(
      'The time for which the files of a deleted or reassigned partition stay in `log/.trash` before their disk space is reclaimed.',
    ),
  compactionCheckMs: ms(100, 24 * 3600 * 1000)
    .default(15_000)
    .describe(
      "The interval at which the log cleaner checks topics with `cleanup.policy=compact` for logs to compact. Equivalent to Kafka's `log.cleaner.backoff.ms`.",
    ),
  journalBytesMax: bytes(0)
    .max(2 ** 30)
    .default(32 * 1024 * 1024)
    .describe(
      'The size limit of the journal, in which small writes to all partitions share one fsync. A node keeps these writes in memory too, and reads them at a start after a crash. While the journal is full, each partition syncs its own segment. 0 disables the journal.',
    ),
  recoveryScanBytes: bytes(0)
    .default(16 * 1024 * 1024)
    .describe(
      'A node writes segment checkpoints while a start after a crash would have to scan more than this many bytes, across all partitions. A higher value means fewer checkpoint writes and a slower start.',
    ),
  scrubIntervalMs: ms(1000, 400 * 24 * 3600 * 1000)
    .default(7 * 24 * 3600 * 1000)
    .describe(
      'The interval at which the background scrubber reads and verifies each segment. Scrubbing finds corruption so that it can be repaired from other replicas before a consumer reaches it.',
    ),
  scrubBytesPerSecondMax: bytes(0)
    .default(4 * 1024 * 1024)
    .describe(
      'The maximum rate, in bytes per second, at which the background scrubber reads segments. 0 disables scrubbing.',
    ),
  electionTimeoutMs: ms(50, 60_000)
    .default(1000)
    .describe(
      'The Raft election timeout of the metadata quorum. A voter starts an election after hearing nothing from the leader for between one and two times this value.',
    ),
  raftHeartbeatMs: ms(10, 10_000)
    .default(250)
    .describe(
      'The interval between heartbeats from the leader of the metadata quorum. Must be at most a third of `limits.electionTimeoutMs`.',
    ),
  raftSnapshotEntries: count(10, 10_000_000)
    .default(20_000)
    .describe(
      'The number of metadata log entries after which a snapshot is written to replace them. If the previous snapshot exceeds 16 MiB, the number increases proportionally.',
    ),
  wipedVoterTimeoutMs: ms(1000, 24 * 3600 * 1000)
    .default(10_000)
    .describe(
      "How long a voter's old disk must be unreachable before its new disk replaces it in the metadata quorum. See `replaceWipedVoters`.",
    ),
  brokerSessionTimeoutMs: ms(100, 600_000)
    .default(1800)
    .describe(
      "The time without a heartbeat after which the controller fences a broker and elects new leaders for its partitions. Equivalent to Kafka's `broker.session.timeout.ms`.",
    ),
  brokerHeartbeatMs: ms(10, 60_000)
    .default(300)
    .describe(
      "The interval between a broker's heartbeats to the controller. Must be at most a third of `limits.brokerSessionTimeoutMs`. Equivalent to Kafka's `broker.heartbeat.interval.ms`.",
    ),
  replicaLagTimeMaxMs: ms(100, 600_000)
    .default(10_000)
    .describe(
      "The time after which a follower that has not caught up with its leader is removed from the in-sync replicas (ISR). Equivalent to Kafka's `replica.lag.time.max.ms`.",
    ),
  leaderRebalanceIntervalMs: ms(1000, 24 * 3600 * 1000)
    .default(CONTROLLER_DEFAULTS.leaderRebalanceIntervalMs)
    .describe(
      "The interval at which `autoLeaderRebalance` moves leadership back to the preferred replicas. Corresponds to Kafka's `leader.imbalance.check.interval.seconds`, whose default is 5 minutes.",
    ),
  slowSyncMsMin: ms(1, 3600 * 1000)
    .default(20)
    .describe(
      'A broker is degraded when its syncs take at least this long, and four times as long as those of most other brokers. Raise it on all nodes if their disks are meant to differ.',
    ),
  controlledShutdownTimeoutMs: ms(0, 600_000)
    .default(10_000)
    .describe(
      'The maximum time that a graceful shutdown waits for partition leadership to move to other nodes. Keep it below the termination grace period of your service manager or orchestrator.',
    ),
  groupsMax: count(1, 10_000_000)
    .default(GROUP_LIMITS.groupsMax)
    .describe(
      'The maximum number of groups in the cluster, including empty groups that only have committed offsets. Creating another group fails with POLICY_VIOLATION.',
    ),
  groupsPerPrincipalMax: count(1, 10_000_000)
    .default(GROUP_LIMITS.groupsPerPrincipalMax)
    .describe(
      'The maximum number of groups created by one principal. Unauthenticated clients count as one principal if `security.acls` is enabled, and are exempt otherwise.',
    ),
  groupMembersMax: count(1, 100_000)
    .default(GROUP_LIMITS.groupMembersMax)
    .describe(
      "The maximum number of members in a group. Further members are rejected with GROUP_MAX_SIZE_REACHED. Equivalent to Kafka's `group.max.size`.",
    ),
  sharePartitionsMax: count(1, 10_000_000)
    .default(GROUP_LIMITS.sharePartitionsMax)
    .describe(
      'The maximum number of partitions that share groups read, counted once for each group. A subscription beyond it fails with POLICY_VIOLATION.',
    ),
  sharePartitionsPerGroupMax: count(1, 40_000)
    .default(GROUP_LIMITS.sharePartitionsPerGroupMax)
    .describe('The maximum number of partitions that one share group reads.'),
  shareSessionsMax: count(1, 1_000_000)
    .default(2_000)
    .describe(
      "The maximum number of share sessions on a node, one for each member that fetches from it, such as a worker of a queue. With edition 2027, the default is 30,000. Equivalent to Kafka's `group.share.max.share.sessions`.",
    ),
  shareWindowRecordsMax: count(100, 30_000)
    .default(20_000)
    .describe(
      'The maximum number of records that a share group has read from one partition and not finished, including those that wait for a retry or for their key. With key order, consecutive records with the same key count as one. At the limit, the group reads no new records.',
    ),
  shareKeyIndexBytesMax: bytes(1024 * 1024)
    .default(128 * 1024 * 1024)
    .describe(
      'The maximum memory for the waiting keys and records of share groups with `share.fairness`, at up to 400 bytes per key and about 3 per record. One partition gets at most half. At the limit, newer records get no turn until older ones are delivered.',
    ),
  shareLimitedKeysMax: count(1, 10_000_000)
    .default(200_000)
    .describe(
      'The maximum number of keys of one share group that are postponed or within an interval of their rate limit. Every node keeps them in memory. Further keys cannot be postponed, and under a rate limit they wait.',
    ),
  shareRangesMax: count(1, 100_000_000)
    .default(GROUP_LIMITS.shareRangesMax)
    .describe(
      'The number of offset ranges in the state of all share groups above which each partition may have only 100 delivered but unfinished records. Such a record needs up to two ranges, which every node keeps in memory.',
    ),
  groupMinSessionTimeoutMs: ms(1, 24 * 3600 * 1000)
    .default(GROUP_LIMITS.groupMinSessionTimeoutMs)
    .describe(
      "The minimum session timeout that a group member may request. Equivalent to Kafka's `group.min.session.timeout.ms`.",
    ),
  groupMaxSessionTimeoutMs: ms(1, 24 * 3600 * 1000)
    .default(GROUP_LIMITS.groupMaxSessionTimeoutMs)
    .describe(
      "The maximum session timeout that a group member may request. Equivalent to Kafka's `group.max.session.timeout.ms`.",
    ),
  groupInitialRebalanceDelayMs: ms(0, 24 * 3600 * 1000)
    .default(GROUP_LIMITS.groupInitialRebalanceDelayMs)
    .describe(
      "How long the first member of an empty classic group waits for others before the first rebalance. Each new member extends the wait, up to the rebalance timeout. Equivalent to Kafka's `group.initial.rebalance.delay.ms`, whose default is 3 seconds.",
    ),
  groupRebalanceTimeoutMsMax: ms(1000, 24 * 3600 * 1000)
    .default(GROUP_LIMITS.groupRebalanceTimeoutMsMax)
    .describe(
      'The maximum time that a member of a `consumer` or `streams` group has to revoke its partitions in a rebalance. A longer `max.poll.interval.ms` is capped at this value.',
    ),
  groupIdBytesMax: count(1, 32_767)
    .default(GROUP_LIMITS.groupIdBytesMax)
    .describe('The maximum length of a group id. With edition 2027, the default is 1,024.'),
  memberIdBytesMax: count(64, 32_767)
    .default(GROUP_LIMITS.memberIdBytesMax)
    .describe('The maximum length of a member id or `group.instance.id`.'),
  memberMetadataBytesMax: bytes(1024)
    .default(GROUP_LIMITS.memberMetadataBytesMax)
    .describe(
      'The maximum size of the subscription metadata of one classic group member, summed over all of its assignors.',
    ),
  subscribedTopicsMax: count(1, 1_000_000)
    .default(GROUP_LIMITS.subscribedTopicsMax)
    .describe(
      'The maximum number of topics that one member of a `consumer` or `share` group may subscribe to by name.',
    ),
  offsetMetadataBytesMax: count(0, 32_767)
    .default(GROUP_LIMITS.offsetMetadataBytesMax)
    .describe(
      "The maximum length of the metadata string of a committed offset. Equivalent to Kafka's `offset.metadata.max.bytes`.",
    ),
  commitsPendingMax: count(1, 10_000_000)
    .default(GROUP_LIMITS.commitsPendingMax)
    .describe(
      'The maximum number of offset commits, counted per partition, that may wait to be written to the metadata log. Further commits are rejected with a retriable error.',
    ),
  offsetsRetentionMs: ms(60_000, 400 * 24 * 3600 * 1000)
    .default(7 * 24 * 3600 * 1000)
    .describe(
      "The retention time of committed offsets. A group's offsets expire this long after its last member leaves. Offsets of a topic that no member subscribes to expire this long after their last commit.",
    ),
  transactionMaxTimeoutMs: ms(1000, 24 * 3600 * 1000)
    .default(15 * 60 * 1000)
    .describe(
      "The maximum `transaction.timeout.ms` that a producer may request. A transaction that stays open beyond its timeout is aborted. Equivalent to Kafka's `transaction.max.timeout.ms`.",
    ),
  transactionalIdsMax: count(1, 100_000_000)
    .default(TRANSACTION_LIMITS.transactionalIdsMax)
    .describe(
      'The maximum number of transactional ids in the cluster. A long id counts once per 128 characters. At the limit, a new id evicts the least recently used id that has no open transaction.',
    ),
  transactionalIdsPerPrincipalMax: count(1, 100_000_000)
    .default(TRANSACTION_LIMITS.transactionalIdsPerPrincipalMax)
    .describe(
      "The maximum number of transactional ids created by one principal. At the limit, a new id evicts one of that principal's own ids. Unauthenticated clients are counted as for `limits.groupsPerPrincipalMax`.",
    ),
  transactionalIdLengthMax: count(1, 32_767)
    .default(TRANSACTION_LIMITS.transactionalIdLengthMax)
    .describe('The maximum length of a transactional id, in characters.'),
  transactionsListedMax: count(1, 10_000_000)
    .default(TRANSACTION_LIMITS.transactionsListedMax)
    .describe(
      'The maximum number of transactional ids in a ListTransactions response. If more ids match its filters, the request fails with POLICY_VIOLATION.',
    ),
  producerIdExpirationMs: ms(1, 400 * 24 * 3600 * 1000)
    .default(24 * 3600 * 1000)
    .describe(
      "The time after which a partition forgets an idle producer that has no open transaction. It is checked every `limits.retentionCheckMs`. Keep it and `limits.producerRetryWindowMs` above the delivery timeout of all producers, or a retry can write duplicates. Equivalent to Kafka's `producer.id.expiration.ms`.",
    ),
  producerRetryWindowMs: ms(60_000, 400 * 24 * 3600 * 1000)
    .default(DEFAULT_LOG_LIMITS.producerRetryWindowMs)
    .describe(
      'The time for which a node keeps an idle producer even at a limit on producer states, such as `limits.producerStatesMax`. Keep it above the delivery timeout of all producers, or a retry can write duplicates. If it equals `limits.producerIdExpirationMs`, a full node never evicts a producer, and only rejects new ones.',
    ),
  transactionalIdExpirationMs: ms(60_000, 400 * 24 * 3600 * 1000)
    .default(7 * 24 * 3600 * 1000)
    .describe(
      "The time after which an unused transactional id expires. Equivalent to Kafka's `transactional.id.expiration.ms`.",
    ),
});
