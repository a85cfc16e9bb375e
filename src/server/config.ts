/**
 * The schema of a node's configuration, and the single source of its keys. Each key has a type, bounds, a
 * default and a description for operators. The environment variables, `--set`,
 * docs/reference/configuration.md, `odradek config` and the validation messages are all derived from it.
 */
import * as z from 'zod';
import { GROUP_LIMITS } from '../coordinator/limits.ts';
import { TRANSACTION_LIMITS } from '../coordinator/transactions/limits.ts';
import { REGEX_SIZE_MAX } from '../platform/text/patterns.ts';
import { MESSAGE_LIMITS } from '../protocol/message-limits.ts';
import { OLDEST_PROTOCOL_VERSION, PROTOCOL_VERSION } from '../protocol/protocol-version.ts';
import { mappingOf } from '../security/mapping-rules.ts';
import {
  additionalListeners,
  advertisedPort,
  checkListeners,
  host,
  kafkaListener,
  port,
  text,
  withoutBrackets,
} from './listener-config.ts';
import { checkOauthBearer, oauthBearer } from './oauth-config.ts';

const integer = (low: number, high: number) => z.int().min(low).max(high);
const count = integer;
/** A duration in milliseconds. The key's name must end in `Ms` for values with a unit (`10s`) to be accepted. */
const ms = integer;
/** A size in bytes. The key's name must contain `Bytes` for values with a unit (`16MiB`) to be accepted. */
const bytes = (low: number) => integer(low, 2_000_000_000);
const flag = z.boolean();

/** The id of a voter and the address at which other nodes reach it, such as `1@127.0.0.1:7001`. */
const voter = z.string().transform((written, context) => {
  const match = /^(\d{1,10})@(.+):(\d{1,5})$/.exec(written);
  if (!match?.[1] || !match[2] || !match[3]) {
    const message = `"${written}" is not a valid voter; use id@host:port, such as 1@127.0.0.1:7001`;
    context.addIssue({ code: 'custom', message });
    return z.NEVER;
  }
  return { id: Number(match[1]), host: withoutBrackets(match[2]), port: Number(match[3]) };
});

/** A web origin, as a browser sends it in the `Origin` header. */
const origin = z.string().refine(isOrigin, {
  error: ({ input }) =>
    `"${input}" is not a valid origin; use scheme://host:port without a path, such as https://app.example.org, or *`,
});

function isOrigin(written: string): boolean {
  if (written.includes('*')) return written === '*';
  const url = URL.canParse(written) ? new URL(written) : undefined;
  // For a browser-specific scheme, such as `chrome-extension:`, `URL.origin` is the string "null". In that
  // case, check only that the text has the form `scheme://host`.
  return url?.origin === 'null' ? /^[^:/]+:\/\/[^/?#]+$/.test(written) : url?.origin === written;
}

const mappingRules = text.refine((written) => {
  try {
    return mappingOf(written) !== undefined;
  } catch {
    return false;
  }
}, 'invalid mapping rules; use rules such as RULE:^CN=(.*?),.*$/$1/L, DEFAULT');

const pattern = text.refine((written) => {
  try {
    return new RegExp(written) !== undefined;
  } catch {
    return false;
  }
}, 'not a valid regular expression');

/** A principal in the form that ACLs use. */
const principal = z.string().refine((written) => /^User:./.test(written), {
  error: ({ input }) => `"${input}" is not a valid principal; use the form User:admin`,
});

const topicDefaults = z.strictObject({
  partitions: count(1, 10_000)
    .default(1)
    .describe("The default number of partitions of new topics. Equivalent to Kafka's `num.partitions`."),
  replicationFactor: count(1, 100)
    .default(3)
    .describe(
      "The default replication factor of new topics. Equivalent to Kafka's `default.replication.factor`.",
    ),
  minInsyncReplicas: count(1, 100)
    .default(1)
    .describe(
      'The default `min.insync.replicas` of new topics: the number of in-sync replicas that a write with `acks=all` requires.',
    ),
});

const limits = z.strictObject({
  requestBytesMax: bytes(1024)
    .default(100 * 1024 * 1024)
    .describe(
      "The maximum size of a request. A request must also fit within `limits.connectionBuffersBytesMax`. Equivalent to Kafka's `socket.request.max.bytes`.",
    ),
  decompressedBytesMax: bytes(1024 * 1024)
    .default(100 * 1024 * 1024)
    .describe(
      'The maximum total size to which the batches of one produce request may decompress during validation. A single batch is also limited to 64 MiB. To contain decompression bombs, output beyond 64 times the compressed size is also limited to this many bytes per second on each node.',
    ),
  delayedRecordsMax: count(0, 50_000_000)
    .default(10_000_000)
    .describe(
      'The maximum number of delayed records, schedules and ids within their deduplication window in all delay topics that a node leads. Each needs 50 to 100 bytes of memory. A failover can exceed the limit; new records are then rejected.',
    ),
  subscriptionEntriesMax: count(1, 1_000_000_000)
    .default(5_000_000)
    .describe(
      'The maximum total size of the push subscriptions on a node. A subscription counts as 10 entries, plus one for each partition, key and key prefix, and one for every 100 bytes of a key. Further subscribers are sent to another node.',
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
  httpInFlightBytesMax: count(2 ** 16, 2 ** 31 - 1)
    .default(64 * 2 ** 20)
    .describe(
      'The maximum total size of the HTTP API bodies that a node processes at once. Each counts as at least 64 KiB, and one principal can use half of the limit. Further requests get the status 429.',
    ),
  idempotencyKeysMax: count(1, 10_000_000)
    .default(1_000_000)
    .describe(
      'The maximum number of unexpired `Idempotency-Key` values in the cluster. One principal can use half of them. Every node that receives such requests keeps an index of all keys in memory. Requests with further keys get the status 429.',
    ),
  requestEntriesMax: count(1000, 100_000_000)
    .default(MESSAGE_LIMITS.requestEntriesMax)
    .describe(
      'The maximum total number of topics, partitions and other list entries in one client request. Every 100 bytes of a string count as one additional entry. Records are not counted.',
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
      'The maximum number of failed SASL and HTTP authentications per second from one IP address. Further attempts are rejected without checking their credentials.',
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
      'The maximum memory that all connections together may use for unsent responses and partly received requests. When it is exceeded, the connection that uses the most is closed.',
    ),
  tailCacheBytesMax: bytes(0)
    .default(8 * 1024 * 1024)
    .describe(
      'The maximum memory for caching the newest batches of all partitions. Within this limit, the cache grows with the lag of consumers and followers.',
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
  scrubIntervalMs: ms(1000, 400 * 24 * 3600 * 1000)
    .default(7 * 24 * 3600 * 1000)
    .describe(
      'The interval at which the background scrubber reads and verifies each closed segment. Scrubbing finds corruption so that it can be repaired from other replicas before a consumer reaches it.',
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
      "The maximum number of share sessions on a node, one for each member that fetches from it. Equivalent to Kafka's `group.share.max.share.sessions`.",
    ),
  shareWindowRecordsMax: count(100, 30_000)
    .default(20_000)
    .describe(
      'The maximum number of records that a share group has read from one partition and not finished, including those that wait for a retry or for their key. With key order, consecutive records with the same key count as one. At the limit, the group reads no new records.',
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
  groupRebalanceTimeoutMsMax: ms(1000, 24 * 3600 * 1000)
    .default(GROUP_LIMITS.groupRebalanceTimeoutMsMax)
    .describe(
      'The maximum time that a member of a `consumer` or `streams` group has to revoke its partitions in a rebalance. A longer `max.poll.interval.ms` is capped at this value.',
    ),
  groupIdBytesMax: count(1, 32_767)
    .default(GROUP_LIMITS.groupIdBytesMax)
    .describe('The maximum length of a group id.'),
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
  transactionalIdExpirationMs: ms(60_000, 400 * 24 * 3600 * 1000)
    .default(7 * 24 * 3600 * 1000)
    .describe(
      "The time after which an unused transactional id expires. Equivalent to Kafka's `transactional.id.expiration.ms`.",
    ),
});

const tls = z.strictObject({
  certFile: text
    .optional()
    .describe(
      "The path of a PEM file with this node's certificate, followed by any intermediate certificates. Setting it enables TLS.",
    ),
  keyFile: text
    .optional()
    .describe(
      'The path of a PEM file with the private key for `security.tls.certFile`. Changed certificate and key files are reloaded within ten seconds, without a restart.',
    ),
  caFile: text
    .optional()
    .describe(
      "The path of a PEM file with the certificate authorities (CAs) used to verify other nodes and client certificates. Defaults to the system's CAs.",
    ),
  mode: z
    .enum(['allowed', 'preferred', 'required'])
    .default('required')
    .describe(
      'Whether TLS is mandatory once a certificate is set. With `required`, listeners accept only TLS. With `preferred` and `allowed`, they accept both TLS and plaintext. This node connects to other nodes in plaintext with `allowed`, and over TLS otherwise.',
    ),
  clientCertificates: z
    .enum(['none', 'requested', 'required'])
    .default('none')
    .describe(
      "Whether clients and other nodes present a certificate (mutual TLS, mTLS): `requested` makes it optional and `required` mandatory. The certificate's subject becomes the principal, unless the client also authenticates with SASL.",
    ),
  principalMapping: mappingRules
    .default('DEFAULT')
    .describe(
      "The rules that map a client certificate's subject to a username, in the syntax of Kafka's `ssl.principal.mapping.rules`. `DEFAULT` uses the whole subject. A client whose subject matches no rule is anonymous.",
    ),
  nodeSubject: pattern
    .optional()
    .describe(
      'A regular expression that identifies the certificates of nodes, such as `CN=node-\\d+,O=Example`. A caller whose whole certificate subject matches is authenticated as a node and has full access.',
    ),
});

const clusterSecret = z.string().min(16).max(1000);

const security = z.strictObject({
  tls: tls.prefault({}).describe('TLS encryption and certificates.'),
  acls: flag
    .default(false)
    .describe(
      'Enables authorization with access control lists (ACLs). If false, every client may perform every client operation. Requires `security.superUsers` or `security.allowEveryoneIfNoAclFound`.',
    ),
  loginRequired: flag
    .default(false)
    .describe(
      'Requires clients to authenticate with SASL or a client certificate. If false, unauthenticated clients have the principal `User:ANONYMOUS`.',
    ),
  clusterSecret: clusterSecret
    .optional()
    .meta({ writeOnly: true })
    .describe(
      'The shared secret, of at least 16 characters, with which nodes authenticate to each other. Set the same value on every node. Anyone who knows it has full access to the cluster.',
    ),
  acceptUnprovenNodes: flag
    .default(false)
    .describe(
      'Also accepts nodes that identify themselves only by client id, without authenticating. Enable it only during the rolling restart that introduces `security.clusterSecret` or node certificates.',
    ),
  acceptedClusterSecrets: z
    .array(clusterSecret)
    .max(10)
    .default([])
    .meta({ writeOnly: true })
    .describe(
      'Additional secrets that this node accepts from other nodes. Use it to rotate `security.clusterSecret` with rolling restarts.',
    ),
  oauthBearer: oauthBearer.prefault({}).describe('Token authentication with SASL/OAUTHBEARER.'),
  connectionsMaxReauthMs: ms(0, 400 * 24 * 3600 * 1000)
    .default(0)
    .describe(
      'The maximum lifetime of a SASL session. A client that does not re-authenticate in time is disconnected; clients that support KIP-368 re-authenticate automatically. 0 sets no limit.',
    ),
  superUsers: z
    .array(principal)
    .max(100)
    .default([])
    .describe(
      'The principals that have full access regardless of ACLs, such as `User:admin`. Requires `security.acls`.',
    ),
  allowEveryoneIfNoAclFound: flag
    .default(false)
    .describe(
      'Allows all clients to access a resource that no ACL matches. If false, only super users may access it. Requires `security.acls`.',
    ),
});

export const configSchema = z
  .strictObject({
    nodeId: count(0, 2 ** 31 - 1).describe(
      'The id of this node, unique in the cluster. Keep it when you replace the disk or the machine, and never give it to an unrelated node.',
    ),
    dataDir: text.describe(
      "The directory for this node's persistent data: its identity, the metadata log and the partition logs.",
    ),
    host: host
      .default('127.0.0.1')
      .describe(
        'The address to listen on. Use `0.0.0.0` or `::` for all interfaces, which also requires `advertisedHost`.',
      ),
    port: port
      .default(7001)
      .describe(
        'The main port, which serves WebSocket clients, other nodes and HTTP (health checks, metrics and the console). 0 selects a free port.',
      ),
    advertisedHost: host
      .optional()
      .describe(
        'The host name or IP address that clients and other nodes use to reach this node. Defaults to `host`.',
      ),
    advertisedPort: advertisedPort
      .optional()
      .describe(
        'The port that clients and other nodes use to reach this node, for example through a proxy. Defaults to `port`.',
      ),
    healthPort: port
      .optional()
      .describe(
        'An additional port on `host` for health probes. It serves only `/healthz`, `/readyz` and `/insyncz`, over plain HTTP even if TLS is enabled.',
      ),
    allowedOrigins: z
      .array(origin)
      .max(1000)
      .default([])
      .describe(
        "The origins of web pages that may connect from a browser, in addition to the cluster's own addresses. List exact origins, such as `https://app.example.org`, or `*` for all. Clients outside browsers are not affected.",
      ),
    kafka: kafkaListener.prefault({}).describe('The listener for clients that use the Kafka protocol.'),
    listeners: additionalListeners.default({}).describe('Additional listeners, by name.'),
    registry: z
      .strictObject({
        port: port
          .optional()
          .describe(
            'A dedicated port for the REST API of the schema registry. If unset, the registry is served only under `/registry` on the main `port`.',
          ),
        host: host.optional().describe('The address that `registry.port` listens on. Defaults to `host`.'),
        workMax: count(1000, 1_000_000_000)
          .default(5_000_000)
          .describe(
            'The maximum processing cost of one schema registry request. One unit corresponds to parsing about one character of an Avro schema. Referenced schemas and the versions compared in a compatibility check are included.',
          ),
      })
      .prefault({})
      .describe('The schema registry.'),
    rack: text
      .optional()
      .describe(
        "The rack or other failure domain of this node. The replicas of a partition are spread across racks, and a consumer that sets its rack fetches from the replica in that rack. Equivalent to Kafka's `broker.rack`.",
      ),
    machine: text
      .optional()
      .describe(
        'The name of the machine that this node runs on. Set it if several nodes of a rack share a machine. The replicas of a partition are placed on different machines as long as there are enough.',
      ),
    voters: z
      .array(voter)
      .min(1)
      .max(15)
      .describe(
        'The initial voters of the metadata quorum, each as `id@host:port`. Set the same list on every node. Once the cluster exists, the list is used only to locate it; the current voters are stored in the metadata log.',
      ),
    bootstrapAlone: flag
      .default(false)
      .describe(
        'If the data directory is empty, create a new cluster with this node as its only voter, without contacting the other voters. Has no effect on an existing data directory, and does not recover a lost quorum.',
      ),
    catalogueVersion: count(OLDEST_PROTOCOL_VERSION, PROTOCOL_VERSION)
      .default(PROTOCOL_VERSION)
      .describe(
        "The highest protocol version that this node uses on the wire and on disk. Pin it to the previous release's version during a rolling upgrade, so that the feature level does not rise and the upgrade can be rolled back.",
      ),
    replaceWipedVoters: flag
      .default(true)
      .describe(
        'Automatically restores the vote of a node that returns with a new or wiped disk, after `limits.wipedVoterTimeoutMs`. If false, run `odradek quorum remove-voter` and `odradek quorum add-voter` instead.',
      ),
    logLevel: z
      .enum(['trace', 'debug', 'info', 'warn', 'error', 'silent'])
      .default('info')
      .describe('The minimum severity of the messages that are logged.'),
    logPretty: flag.default(false).describe('Writes human-readable log lines instead of JSON.'),
    autoCreateTopics: flag
      .default(true)
      .describe(
        "Creates a missing topic when a client requests its metadata, unless the client disables auto-creation. Equivalent to Kafka's `auto.create.topics.enable`.",
      ),
    security: security.prefault({}).describe('Encryption, authentication and authorization.'),
    topicDefaults: topicDefaults.prefault({}).describe('Defaults for new topics.'),
    limits: limits.prefault({}).describe('Timeouts and resource limits.'),
  })
  .superRefine((config, context) => {
    const reject = (path: string[], message: string) => context.addIssue({ code: 'custom', path, message });
    const ids = config.voters.map((each) => each.id);
    if (new Set(ids).size < ids.length) reject(['voters'], `duplicate node id in ${ids.join(', ')}`);
    checkListeners(config, (key, message) => reject(key.split('.'), message));
    const { acls, superUsers, allowEveryoneIfNoAclFound, clusterSecret, acceptUnprovenNodes } =
      config.security;
    checkOauthBearer(config.security.oauthBearer, (key, message) =>
      reject(['security', 'oauthBearer', key], message),
    );
    const { certFile, keyFile, ...others } = config.security.tls;
    if ((certFile === undefined) !== (keyFile === undefined))
      reject(
        ['security', 'tls', certFile ? 'keyFile' : 'certFile'],
        'certFile and keyFile must be set together',
      );
    if (certFile === undefined && (others.caFile !== undefined || others.clientCertificates !== 'none'))
      reject(['security', 'tls', 'certFile'], 'required when caFile or clientCertificates is set');
    if (config.security.acceptedClusterSecrets.length > 0 && clusterSecret === undefined)
      reject(['security', 'clusterSecret'], 'required when security.acceptedClusterSecrets is set');
    if (others.nodeSubject !== undefined && others.clientCertificates === 'none')
      reject(
        ['security', 'tls', 'clientCertificates'],
        'must be requested or required when security.tls.nodeSubject is set',
      );
    if (acceptUnprovenNodes && clusterSecret === undefined && others.nodeSubject === undefined)
      reject(
        ['security', 'clusterSecret'],
        'security.acceptUnprovenNodes requires this key or security.tls.nodeSubject',
      );
    if (!acls && (superUsers.length > 0 || allowEveryoneIfNoAclFound))
      reject(['security', 'acls'], 'must be true when superUsers or allowEveryoneIfNoAclFound is set');
    if (acls && superUsers.length === 0 && !allowEveryoneIfNoAclFound)
      reject(
        ['security', 'superUsers'],
        'list at least one principal, or no client could create the first ACL',
      );
    const { electionTimeoutMs, raftHeartbeatMs, brokerSessionTimeoutMs, brokerHeartbeatMs } = config.limits;
    if (raftHeartbeatMs * 3 > electionTimeoutMs) {
      reject(
        ['limits', 'raftHeartbeatMs'],
        `must be at most a third of limits.electionTimeoutMs, ${electionTimeoutMs}`,
      );
    }
    const { groupMinSessionTimeoutMs, groupMaxSessionTimeoutMs } = config.limits;
    if (groupMinSessionTimeoutMs > groupMaxSessionTimeoutMs) {
      reject(
        ['limits', 'groupMinSessionTimeoutMs'],
        `must be at most limits.groupMaxSessionTimeoutMs, ${groupMaxSessionTimeoutMs}`,
      );
    }
    if (brokerHeartbeatMs * 3 > brokerSessionTimeoutMs) {
      reject(
        ['limits', 'brokerHeartbeatMs'],
        `must be at most a third of limits.brokerSessionTimeoutMs, ${brokerSessionTimeoutMs}`,
      );
    }
  });

/** The whole configuration of one node, with every default filled in. Times are ms, sizes bytes. */
export type NodeConfig = z.output<typeof configSchema>;
/** The configuration as a caller writes it: keys with a default may be left out. */
export type NodeConfigInput = z.input<typeof configSchema>;
