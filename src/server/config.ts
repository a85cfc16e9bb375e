/**
 * The schema of a node's configuration, the only place that knows its keys. A key has a type, limits, a
 * default and a description for the person who runs a node. The environment variables, `--set`, the table in
 * docs/configuration.md, `odradek config` and the messages about wrong values all follow from it.
 */
import * as z from 'zod';
import { GROUP_LIMITS } from '../coordinator/limits.ts';
import { TRANSACTION_LIMITS } from '../coordinator/transactions/limits.ts';
import { REGEX_SIZE_MAX } from '../platform/text/patterns.ts';
import { MESSAGE_LIMITS } from '../protocol/message-limits.ts';
import { OLDEST_PROTOCOL_VERSION, PROTOCOL_VERSION } from '../protocol/protocol-version.ts';
import { mappingOf } from '../security/mapping-rules.ts';
import {
  advertisedPort,
  checkListeners,
  furtherListeners,
  host,
  kafkaListener,
  port,
  text,
  withoutBrackets,
} from './listener-config.ts';
import { checkOauthBearer, oauthBearer } from './login-config.ts';

const integer = (low: number, high: number) => z.int().min(low).max(high);
const count = integer;
/** A time in milliseconds. The key's name must end in `Ms`, so that a text may give a unit (`10s`). */
const ms = integer;
/** A size in bytes. The key's name must contain `Bytes`, so that a text may give a unit (`16MiB`). */
const bytes = (low: number) => integer(low, 2_000_000_000);
const flag = z.boolean();

/** The id of a voter and the address at which other nodes reach it, such as `1@127.0.0.1:7001`. */
const voter = z.string().transform((written, context) => {
  const match = /^(\d{1,10})@(.+):(\d{1,5})$/.exec(written);
  if (!match?.[1] || !match[2] || !match[3]) {
    const message = `"${written}" is no voter; write id@host:port, such as 1@127.0.0.1:7001`;
    context.addIssue({ code: 'custom', message });
    return z.NEVER;
  }
  return { id: Number(match[1]), host: withoutBrackets(match[2]), port: Number(match[3]) };
});

/** The origin of a page, as a browser sends it in a request. */
const origin = z.string().refine(isOrigin, {
  error: ({ input }) =>
    `"${input}" is no origin; write scheme://host:port and nothing behind it, such as https://app.example.org, or *`,
});

function isOrigin(written: string): boolean {
  if (written.includes('*')) return written === '*';
  const url = URL.canParse(written) ? new URL(written) : undefined;
  // Schemes that only browsers know, such as that of an extension, have no origin in the URL standard.
  return url?.origin === 'null' ? /^[^:/]+:\/\/[^/?#]+$/.test(written) : url?.origin === written;
}

const mappingRules = text.refine((written) => {
  try {
    return mappingOf(written) !== undefined;
  } catch {
    return false;
  }
}, 'write rules such as RULE:^CN=(.*?),.*$/$1/L, DEFAULT');

const pattern = text.refine((written) => {
  try {
    return new RegExp(written) !== undefined;
  } catch {
    return false;
  }
}, 'this is no regular expression');

/** An identity, as the access control list writes it. */
const principal = z.string().refine((written) => /^User:./.test(written), {
  error: ({ input }) => `"${input}" is no principal; write it like User:admin`,
});

const topicDefaults = z.strictObject({
  partitions: count(1, 10_000).default(1).describe('Partitions of a topic.'),
  replicationFactor: count(1, 100).default(3).describe('Replicas of each partition.'),
  minInsyncReplicas: count(1, 100).default(1).describe('Its `min.insync.replicas`.'),
});

const limits = z.strictObject({
  requestBytesMax: bytes(1024)
    .default(100 * 1024 * 1024)
    .describe(
      "The largest request, as Kafka's `socket.request.max.bytes`. It also has to fit into `limits.connectionBuffersBytesMax`.",
    ),
  decompressedBytesMax: bytes(1024 * 1024)
    .default(100 * 1024 * 1024)
    .describe(
      'What the batches of one produce request may decompress to for validation; one batch, at most 64 MiB. Per second, it also limits what the node decompresses beyond 64 times the compressed size.',
    ),
  requestEntriesMax: count(1000, 100_000_000)
    .default(MESSAGE_LIMITS.requestEntriesMax)
    .describe(
      'Topics, partitions and other list entries in one request of a client, all lists together. Every 100 bytes of a name or other string count as one more; records do not count.',
    ),
  responseBytesMax: bytes(64 * 1024)
    .default(MESSAGE_LIMITS.responseBytesMax)
    .describe(
      'The largest response to a client, not counting fetched records. A larger one is replaced by an error.',
    ),
  regexSizeMax: count(100, 1_000_000)
    .default(REGEX_SIZE_MAX)
    .describe(
      'The largest regular expression that a client may send, in characters once its repetitions are expanded: `a{1000}` counts as 1,000. It also bounds the work of matching.',
    ),
  connectionsMax: count(1, 1_000_000)
    .default(10_000)
    .describe('Open sockets of one listener; further ones are refused, but not those of other nodes.'),
  connectionsPerAddressMax: count(1, 1_000_000)
    .default(1_000_000)
    .describe(
      'Open sockets from one IP address, on all ports together; further ones are refused, but not those of other nodes.',
    ),
  connectionRateMax: count(1, 1_000_000)
    .default(1_000_000)
    .describe('New connections a second; further ones are refused, but not those of other nodes.'),
  connectionRatePerAddressMax: count(1, 1_000_000)
    .default(1_000_000)
    .describe('The same for those from one IP address.'),
  connectionsPerPrincipalMax: count(1, 1_000_000)
    .default(1_000_000)
    .describe('Open connections of one user; further ones are refused.'),
  connectionRatePerPrincipalMax: count(1, 1_000_000)
    .default(1_000_000)
    .describe('Logins of one user a second; further ones are refused.'),
  loginTimeoutMs: ms(100, 3600 * 1000)
    .default(10_000)
    .describe('The time in which a client logs in where it has to; its connection is closed otherwise.'),
  bytesBeforeLoginMax: bytes(1024)
    .default(1024 * 1024)
    .describe('The bytes that it may send until then. This is also the largest SASL message.'),
  loginFailureRatePerAddressMax: count(1, 1_000_000)
    .default(10)
    .describe(
      'Failed authentications per second from one IP address, by SASL and HTTP. Further attempts are rejected unchecked.',
    ),
  inFlightRequestsMax: count(1, 10_000)
    .default(100)
    .describe('Requests of one connection that are being handled; reading from it pauses meanwhile.'),
  connectionIdleTimeoutMs: ms(60_000, 24 * 3600 * 1000)
    .default(10 * 60 * 1000)
    .describe('A connection without a message in either direction for this time is closed.'),
  connectionBuffersBytesMax: bytes(1024 * 1024)
    .default(256 * 1024 * 1024)
    .describe(
      'What all connections hold together of unread answers and unfinished messages; beyond it the largest is closed.',
    ),
  tailCacheBytesMax: bytes(0)
    .default(8 * 1024 * 1024)
    .describe('The most memory for the newest batches. A node keeps as many as readers lag behind the end.'),
  directBytesPerSecondMin: bytes(0)
    .default(32 * 1024)
    .describe(
      'A follower that gets so much of a partition in a second writes it past the page cache (Linux 6.7 and later); 0: never.',
    ),
  fetchBytesMax: bytes(1024)
    .default(8 * 1024 * 1024)
    .describe('Records in one fetch of a follower.'),
  diskFreeBytesMin: bytes(0)
    .default(1024 * 1024 * 1024)
    .describe(
      'With less free space on its disk, a node refuses records and keeps the rest for the metadata; on a small disk, 5 % of it at most. 0: until the disk is full.',
    ),
  retentionCheckMs: ms(100, 24 * 3600 * 1000)
    .default(60_000)
    .describe('How often `retention.ms` and `retention.bytes` of the topics are applied to the logs.'),
  trashDelayMs: ms(0, 24 * 3600 * 1000)
    .default(60_000)
    .describe(
      'How long the files of a deleted or moved partition stay in `log/.trash` before their room is freed.',
    ),
  compactionCheckMs: ms(100, 24 * 3600 * 1000)
    .default(15_000)
    .describe('How often the cleaner looks for logs of topics with `cleanup.policy=compact` to compact.'),
  scrubIntervalMs: ms(1000, 400 * 24 * 3600 * 1000)
    .default(7 * 24 * 3600 * 1000)
    .describe(
      'Each closed segment is read once in this time, so that damage is found, and made good from the other replicas, before a consumer meets it.',
    ),
  scrubBytesPerSecondMax: bytes(0)
    .default(4 * 1024 * 1024)
    .describe('How fast that reads the disk. 0: never.'),
  electionTimeoutMs: ms(50, 60_000)
    .default(1000)
    .describe(
      'A voter that hears no leader of the quorum for this time, or up to twice as long, runs for it.',
    ),
  raftHeartbeatMs: ms(10, 10_000)
    .default(250)
    .describe('How often the leader of the quorum is heard. At most a third of `limits.electionTimeoutMs`.'),
  raftSnapshotEntries: count(10, 10_000_000)
    .default(20_000)
    .describe(
      'A snapshot of the metadata replaces the log behind it after so many entries; after proportionally more if the last one exceeds 16 MiB.',
    ),
  wipedVoterTimeoutMs: ms(1000, 24 * 3600 * 1000)
    .default(10_000)
    .describe(
      'A voter that is silent for this time, while its node is back with a new disk, gives its seat up to that disk.',
    ),
  brokerSessionTimeoutMs: ms(100, 600_000)
    .default(1800)
    .describe(
      'A broker that the controller does not hear for this time is fenced: others lead its partitions.',
    ),
  brokerHeartbeatMs: ms(10, 60_000)
    .default(300)
    .describe('How often a broker is heard. At most a third of `limits.brokerSessionTimeoutMs`.'),
  replicaLagTimeMaxMs: ms(100, 600_000)
    .default(10_000)
    .describe('A follower that has not caught up for this time leaves the in-sync replicas.'),
  controlledShutdownTimeoutMs: ms(0, 600_000)
    .default(10_000)
    .describe(
      'How long a stopping node waits for others to lead its partitions. Keep it below the grace period.',
    ),
  groupsMax: count(1, 10_000_000)
    .default(GROUP_LIMITS.groupsMax)
    .describe(
      'Groups in the cluster, including empty ones that only have committed offsets. A further group is rejected with POLICY_VIOLATION.',
    ),
  groupsPerPrincipalMax: count(1, 10_000_000)
    .default(GROUP_LIMITS.groupsPerPrincipalMax)
    .describe(
      'Groups that one principal has created. Unauthenticated clients count as one principal if `security.acls` is on, and are exempt otherwise.',
    ),
  groupMembersMax: count(1, 100_000)
    .default(GROUP_LIMITS.groupMembersMax)
    .describe('Members of one group. A further member is rejected with GROUP_MAX_SIZE_REACHED.'),
  groupMinSessionTimeoutMs: ms(1, 24 * 3600 * 1000)
    .default(GROUP_LIMITS.groupMinSessionTimeoutMs)
    .describe('The shortest session timeout that a group member may request.'),
  groupMaxSessionTimeoutMs: ms(1, 24 * 3600 * 1000)
    .default(GROUP_LIMITS.groupMaxSessionTimeoutMs)
    .describe('The longest session timeout that a group member may request.'),
  groupRebalanceTimeoutMsMax: ms(1000, 24 * 3600 * 1000)
    .default(GROUP_LIMITS.groupRebalanceTimeoutMsMax)
    .describe(
      'The longest time that a member of a `consumer` or `streams` group gets to give up partitions. A longer `max.poll.interval.ms` is lowered to it.',
    ),
  groupIdBytesMax: count(1, 32_767)
    .default(GROUP_LIMITS.groupIdBytesMax)
    .describe('The length of a group id.'),
  memberIdBytesMax: count(64, 32_767)
    .default(GROUP_LIMITS.memberIdBytesMax)
    .describe('The length of a member id or `group.instance.id`.'),
  memberMetadataBytesMax: bytes(1024)
    .default(GROUP_LIMITS.memberMetadataBytesMax)
    .describe('The subscription metadata of one member of a classic group, over all of its assignors.'),
  subscribedTopicsMax: count(1, 1_000_000)
    .default(GROUP_LIMITS.subscribedTopicsMax)
    .describe('Topics to which one member of a `consumer` group subscribes by name.'),
  offsetMetadataBytesMax: count(0, 32_767)
    .default(GROUP_LIMITS.offsetMetadataBytesMax)
    .describe('The length of the metadata string of a committed offset.'),
  commitsPendingMax: count(1, 10_000_000)
    .default(GROUP_LIMITS.commitsPendingMax)
    .describe(
      'Offset commits, one per partition, that wait for the metadata log. Further ones are rejected with a retriable error.',
    ),
  offsetsRetentionMs: ms(60_000, 400 * 24 * 3600 * 1000)
    .default(7 * 24 * 3600 * 1000)
    .describe(
      "A group's committed offsets are forgotten this long after its last member left. Those of a topic to which no member subscribes go this long after their last commit.",
    ),
  transactionMaxTimeoutMs: ms(1000, 24 * 3600 * 1000)
    .default(15 * 60 * 1000)
    .describe(
      'The longest `transaction.timeout.ms` of a producer. A transaction that is open for longer is aborted.',
    ),
  transactionalIdsMax: count(1, 100_000_000)
    .default(TRANSACTION_LIMITS.transactionalIdsMax)
    .describe(
      'Transactional ids in the cluster; a long id counts once per 128 characters. At the limit, a new id replaces the longest-idle one that has no open transaction.',
    ),
  transactionalIdsPerPrincipalMax: count(1, 100_000_000)
    .default(TRANSACTION_LIMITS.transactionalIdsPerPrincipalMax)
    .describe(
      'The same for the ids that one principal has created: a new id replaces one of that principal. Unauthenticated clients count as for `limits.groupsPerPrincipalMax`.',
    ),
  transactionalIdLengthMax: count(1, 32_767)
    .default(TRANSACTION_LIMITS.transactionalIdLengthMax)
    .describe('The length of a transactional id.'),
  transactionsListedMax: count(1, 10_000_000)
    .default(TRANSACTION_LIMITS.transactionsListedMax)
    .describe(
      'Transactional ids in one listing. If more match its filters, it is rejected with POLICY_VIOLATION.',
    ),
  transactionalIdExpirationMs: ms(60_000, 400 * 24 * 3600 * 1000)
    .default(7 * 24 * 3600 * 1000)
    .describe('A transactional id that nobody has used for this time is forgotten.'),
});

const tls = z.strictObject({
  certFile: text
    .optional()
    .describe(
      "This node's certificate, as PEM, followed by those that lead to its authority. It turns TLS on.",
    ),
  keyFile: text.optional().describe('Its key, as PEM. Changed files are read anew within ten seconds.'),
  caFile: text
    .optional()
    .describe(
      "The authorities of other nodes' and of clients' certificates; those of the system unless set.",
    ),
  mode: z
    .enum(['allowed', 'preferred', 'required'])
    .default('required')
    .describe(
      'All ports take only TLS (`required`), or both. This node calls others by TLS unless it is `allowed`.',
    ),
  clientCertificates: z
    .enum(['none', 'requested', 'required'])
    .default('none')
    .describe('Ask clients and nodes for certificates: their subject is the principal, unless they log in.'),
  principalMapping: mappingRules
    .default('DEFAULT')
    .describe("Makes names of users from subjects, as Kafka's `ssl.principal.mapping.rules`."),
  nodeSubject: pattern
    .optional()
    .describe(
      'Whoever shows a certificate whose whole subject fits this regular expression is a node, such as `CN=node-\\d+,O=Example`.',
    ),
});

const clusterSecret = z.string().min(16).max(1000);

const security = z.strictObject({
  tls: tls.prefault({}).describe('Certificates.'),
  acls: flag
    .default(false)
    .describe(
      'Let clients do only what the access control list allows. Otherwise everybody may do everything.',
    ),
  loginRequired: flag
    .default(false)
    .describe('Refuse clients that have not logged in. Otherwise they are `User:ANONYMOUS`.'),
  clusterSecret: clusterSecret
    .optional()
    .meta({ writeOnly: true })
    .describe(
      'The same on all nodes. By it they prove to each other that they belong to the cluster; whoever knows it may do everything.',
    ),
  acceptUnprovenNodes: flag
    .default(false)
    .describe(
      'Take others for nodes by their names alone, while the nodes get `security.clusterSecret` or certificates one by one.',
    ),
  acceptedClusterSecrets: z
    .array(clusterSecret)
    .max(10)
    .default([])
    .meta({ writeOnly: true })
    .describe('Others that prove as much, while the nodes get a new `security.clusterSecret` one by one.'),
  oauthBearer: oauthBearer.prefault({}).describe('Logins by token.'),
  connectionsMaxReauthMs: ms(0, 400 * 24 * 3600 * 1000)
    .default(0)
    .describe(
      'Users have to log in again after this time, or lose their connections; 0: never. Clients do so by themselves (KIP-368).',
    ),
  superUsers: z
    .array(principal)
    .max(100)
    .default([])
    .describe('Principals who may do everything, whatever the list says.'),
  allowEveryoneIfNoAclFound: flag
    .default(false)
    .describe('Let everybody use a resource that no entry of the list covers.'),
});

export const configSchema = z
  .strictObject({
    nodeId: count(0, 2 ** 31 - 1).describe('Unique in the cluster, and never given to another node.'),
    dataDir: text.describe('The folder of all that this node must not lose.'),
    host: host
      .default('127.0.0.1')
      .describe('The address to listen on; `0.0.0.0` or `::` for all, then with `advertisedHost`.'),
    port: port
      .default(7001)
      .describe('For WebSocket clients, other nodes and health checks; 0 takes a free one.'),
    advertisedHost: host
      .optional()
      .describe('The name under which clients and other nodes reach this one; `host` unless set.'),
    advertisedPort: advertisedPort
      .optional()
      .describe('The port under which they do, as behind a proxy; `port` unless set.'),
    healthPort: port
      .optional()
      .describe(
        'A further port on `host` that serves only `/healthz`, `/readyz` and `/insyncz`, always over plain HTTP, for probes.',
      ),
    allowedOrigins: z
      .array(origin)
      .max(1000)
      .default([])
      .describe(
        'Pages that may connect, beside those from addresses of the cluster: exact origins (`https://app.example.org`), or `*`. Only browsers need permission.',
      ),
    kafka: kafkaListener.prefault({}).describe("The listener for Kafka's own clients."),
    listeners: furtherListeners.default({}).describe('Further listeners, by name.'),
    registry: z
      .strictObject({
        port: port
          .optional()
          .describe(
            'For the clients of a schema registry; unset, they find it at `/registry` of `port` alone.',
          ),
        host: host.optional().describe('The address to listen on for them; `host` unless set.'),
        workMax: count(1000, 1_000_000_000)
          .default(5_000_000)
          .describe(
            'The work that one request may cause, in units of about one parsed character of an Avro schema. Referenced schemas and the versions that it is compared with count too.',
          ),
      })
      .prefault({})
      .describe('The schema registry.'),
    rack: text
      .optional()
      .describe(
        'The failure domain of this node; the replicas of a partition are spread over racks, and consumers with a rack read from the replica there.',
      ),
    machine: text
      .optional()
      .describe(
        'The machine that this node runs on, if others of its rack run there as well; the replicas of a partition never share one while there are enough.',
      ),
    voters: z
      .array(voter)
      .min(1)
      .max(15)
      .describe(
        'The voters that found the cluster, as `id@host:port`, the same on every node; later, where to find it. Who votes by then is in its log.',
      ),
    bootstrapAlone: flag
      .default(false)
      .describe(
        'Found the cluster without waiting for the other voters. Only where a quorum is lost for good.',
      ),
    catalogueVersion: count(OLDEST_PROTOCOL_VERSION, PROTOCOL_VERSION)
      .default(PROTOCOL_VERSION)
      .describe(
        'Speak and write like the release with this version of the catalogue, so that a rolling upgrade can be taken back.',
      ),
    replaceWipedVoters: flag
      .default(true)
      .describe(
        'Give the seat of a voter to the same node with a new disk, once its old disk was silent for `limits.wipedVoterTimeoutMs`.',
      ),
    logLevel: z
      .enum(['trace', 'debug', 'info', 'warn', 'error', 'silent'])
      .default('info')
      .describe('The least level that is logged.'),
    logPretty: flag.default(false).describe('Log lines for people instead of JSON.'),
    autoCreateTopics: flag
      .default(true)
      .describe('Create a topic when a client asks for its metadata, unless the client says not to.'),
    security: security.prefault({}).describe('Who may do what.'),
    topicDefaults: topicDefaults.prefault({}).describe('What a topic gets whose creator does not say.'),
    limits: limits.prefault({}).describe('Bounds of time, memory and number.'),
  })
  .superRefine((config, context) => {
    const refuse = (path: string[], message: string) => context.addIssue({ code: 'custom', path, message });
    const ids = config.voters.map((each) => each.id);
    if (new Set(ids).size < ids.length) refuse(['voters'], `an id stands twice in ${ids.join(', ')}`);
    checkListeners(config, (key, message) => refuse(key.split('.'), message));
    const { acls, superUsers, allowEveryoneIfNoAclFound, clusterSecret, acceptUnprovenNodes } =
      config.security;
    checkOauthBearer(config.security.oauthBearer, (key, message) =>
      refuse(['security', 'oauthBearer', key], message),
    );
    const { certFile, keyFile, ...others } = config.security.tls;
    if ((certFile === undefined) !== (keyFile === undefined))
      refuse(['security', 'tls', certFile ? 'keyFile' : 'certFile'], 'a certificate and its key go together');
    if (certFile === undefined && (others.caFile !== undefined || others.clientCertificates !== 'none'))
      refuse(['security', 'tls', 'certFile'], 'there is no TLS without a certificate');
    if (config.security.acceptedClusterSecrets.length > 0 && clusterSecret === undefined)
      refuse(['security', 'clusterSecret'], 'this node has nothing to prove itself by');
    if (others.nodeSubject !== undefined && others.clientCertificates === 'none')
      refuse(
        ['security', 'tls', 'clientCertificates'],
        'nodes are not asked for the certificates to know them by',
      );
    if (acceptUnprovenNodes && clusterSecret === undefined && others.nodeSubject === undefined)
      refuse(['security', 'clusterSecret'], 'without it, nodes have nothing to prove');
    if (!acls && (superUsers.length > 0 || allowEveryoneIfNoAclFound))
      refuse(['security', 'acls'], 'nothing is protected before this is on');
    if (acls && superUsers.length === 0 && !allowEveryoneIfNoAclFound)
      refuse(['security', 'superUsers'], 'name somebody, or nobody could add the first entry of the list');
    const { electionTimeoutMs, raftHeartbeatMs, brokerSessionTimeoutMs, brokerHeartbeatMs } = config.limits;
    if (raftHeartbeatMs * 3 > electionTimeoutMs) {
      refuse(
        ['limits', 'raftHeartbeatMs'],
        `must be at most a third of limits.electionTimeoutMs, ${electionTimeoutMs}`,
      );
    }
    const { groupMinSessionTimeoutMs, groupMaxSessionTimeoutMs } = config.limits;
    if (groupMinSessionTimeoutMs > groupMaxSessionTimeoutMs) {
      refuse(
        ['limits', 'groupMinSessionTimeoutMs'],
        `must be at most limits.groupMaxSessionTimeoutMs, ${groupMaxSessionTimeoutMs}`,
      );
    }
    if (brokerHeartbeatMs * 3 > brokerSessionTimeoutMs) {
      refuse(
        ['limits', 'brokerHeartbeatMs'],
        `must be at most a third of limits.brokerSessionTimeoutMs, ${brokerSessionTimeoutMs}`,
      );
    }
  });

/** The whole configuration of one node, with every default filled in. Times are ms, sizes bytes. */
export type NodeConfig = z.output<typeof configSchema>;
/** The configuration as a caller writes it: keys with a default may be left out. */
export type NodeConfigInput = z.input<typeof configSchema>;
