/**
 * The schema of a node's configuration, and the single source of its keys. Each key has a type, bounds, a
 * default and a description for operators. The environment variables, `--set`,
 * docs/reference/configuration.md, `odradek config` and the validation messages are all derived from it.
 */
import * as z from 'zod';
import { EDITION } from '../../platform/editions.ts';
import { OLDEST_PROTOCOL_VERSION, PROTOCOL_VERSION } from '../../protocol/protocol-version.ts';
import { mappingOf } from '../../security/mapping-rules.ts';
import { subnetOf } from '../../transport/tcp/trusted-proxies.ts';
import { checkConsoleLogin, consoleLogin } from './console-login.ts';
import { count, limits, ms } from './limits-config.ts';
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
import { checkIssuers, issuers, oauthBearer } from './oauth-config.ts';
import { tieredStorage } from './tiered-storage-config.ts';
import { checkTopicPolicy, topicPolicy } from './topic-policy-config.ts';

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
  if (/^https?:.*:\*$/.test(written)) return isOrigin(written.replace(/\*$/, '1'));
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
const principal = z.string().refine((written) => /^(User|(User|Group)@[^:]+):./.test(written), {
  error: ({ input }) => `"${input}" is not a valid principal; use the form User:admin`,
});

const subnet = z.string().refine((written) => subnetOf(written) !== undefined, {
  error: ({ input }) =>
    `"${input}" is not a valid address or range; use a form such as 10.0.0.5 or 10.0.0.0/24`,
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
    .optional()
    .describe(
      'The default `min.insync.replicas` of new topics: the number of in-sync replicas that a write with `acks=all` requires. If unset, a new topic with three or more replicas has 2, and any other topic has 1. The dynamic broker config `min.insync.replicas` overrides this key, also for existing topics.',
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
  allowPlaintextCredentials: flag
    .default(false)
    .describe(
      'Lets clients on other machines send PLAIN passwords, tokens and HTTP credentials without TLS, where anyone who can read the traffic sees them. Use it in a private container network or a service mesh that encrypts. It applies to `port`, `registry.port` and all listeners that do not override it.',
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
  trustedProxies: z
    .array(subnet)
    .max(1000)
    .default([])
    .describe(
      "The IP addresses or CIDR ranges of reverse proxies and load balancers. The node takes a client's address, and whether it used TLS, from their `Forwarded` or `X-Forwarded-For` and `X-Forwarded-Proto` headers, or from the PROXY protocol. It ignores such headers from other peers.",
    ),
  oauthBearer: oauthBearer.prefault({}).describe('Token authentication with SASL/OAUTHBEARER.'),
  issuers: issuers
    .optional()
    .describe('The token issuers, by name. The users of each have their own namespace, `User@NAME:alice`.'),
  isolatedSessionMsMax: ms(0, 24 * 3600 * 1000)
    .optional()
    .describe(
      'A node that has had no contact with the metadata quorum for this long ends the sessions of users, because it would not learn of a removal. 0 keeps them. Defaults to 0, and with edition 2027 and ACLs or required authentication to 4 s or four election timeouts, whichever is longer.',
    ),
  console: consoleLogin.prefault({}).describe('Sessions and single sign-on of the web console.'),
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
      'The principals that have full access regardless of ACLs, such as `User:admin` or `Group@staff:operators`. Requires `security.acls`.',
    ),
  allowEveryoneIfNoAclFound: flag
    .default(false)
    .describe(
      'Allows all clients to access a resource that no ACL matches. If false, only super users may access it. Requires `security.acls`.',
    ),
});

export const configSchema = z
  .strictObject({
    edition: count(EDITION, EDITION)
      .optional()
      .describe(
        'Selects [safe defaults](editions.md) for the cluster. Set the same value on every node. Clients do not inherit it.',
      ),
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
        "The origins of web pages that may connect from a browser, in addition to the cluster's own addresses. List exact origins, such as `https://app.example.org`, a host with any port, such as `http://localhost:*`, or `*` for all. Clients outside browsers are not affected.",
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
      .describe(
        'The minimum severity of the messages that are logged. `odradek cluster log-levels` changes it at run time.',
      ),
    auditLog: z
      .enum(['always', 'byLevel'])
      .optional()
      .describe(
        'With `always`, the default of edition 2027, no log level stops the [audit log](logs.md#audit-lines). With `byLevel`, it is written like other `info` lines. Otherwise only `logLevel: silent` and a level of the logger `audit` stop it.',
      ),
    jobErrorsForEndUsers: z
      .enum(['public', 'all'])
      .optional()
      .describe(
        'The errors of jobs that a reader with a key pattern sees. With `public`, the default of edition 2027, it sees only [those that a handler marks](../guides/tracked-jobs.md#what-end-users-see). Otherwise the default is `all`, with a warning.',
      ),
    logPretty: flag.default(false).describe('Writes human-readable log lines instead of JSON.'),
    autoCreateTopics: flag
      .default(true)
      .describe(
        "Creates a missing topic when an HTTP client writes to it, or when a Kafka client requests its metadata, unless the client disables auto-creation. Equivalent to Kafka's `auto.create.topics.enable`.",
      ),
    createTopicsOnUse: flag
      .default(false)
      .describe(
        'Creates a missing topic when the Odradek client or the CLI first produces to it, subscribes to it or looks up a key in it, and when an HTTP client reads it. `odradek dev` enables it. If false, a misspelt topic name is an error.',
      ),
    allowTopicDeletion: flag
      .default(true)
      .describe(
        "If false, deleting a topic or a queue, and restoring over a topic, fail with TOPIC_DELETION_DISABLED. Set the same value on every node. Equivalent to Kafka's `delete.topic.enable`.",
      ),
    erasureDeadlineMs: ms(0, 365 * 24 * 3600 * 1000)
      .refine((value) => value === 0 || value >= 1000, 'must be 0 (no deadline) or at least 1000')
      .optional()
      .describe(
        'The time after which deleted, purged or replaced data is [in no file of this node](retention.md#when-records-are-erased). With edition 2027, the default is seven days. Otherwise it is 0, which sets no deadline. Set the same value on every node, and on a standby.',
      ),
    autoLeaderRebalance: flag
      .default(true)
      .describe(
        "Moves leadership back to the preferred replicas every `limits.leaderRebalanceIntervalMs`. If false, run `odradek topics elect-leaders` after a restart. Set the same value on every node. Equivalent to Kafka's `auto.leader.rebalance.enable`.",
      ),
    security: security.prefault({}).describe('Encryption, authentication and authorization.'),
    topicDefaults: topicDefaults.prefault({}).describe('Defaults for new topics.'),
    topicPolicy: topicPolicy.prefault({}).describe('Limits for the topics of a shared cluster.'),
    tieredStorage: tieredStorage.prefault({}).describe('The object store for tiered storage.'),
    limits: limits.prefault({}).describe('Timeouts and resource limits.'),
  })
  .superRefine((config, context) => {
    const reject = (path: string[], message: string) => context.addIssue({ code: 'custom', path, message });
    const ids = config.voters.map((each) => each.id);
    if (new Set(ids).size < ids.length) reject(['voters'], `duplicate node id in ${ids.join(', ')}`);
    checkListeners(config, (key, message) => reject(key.split('.'), message));
    checkTopicPolicy(config, (key, message) => reject(['topicDefaults', key], message));
    const { acls, superUsers, allowEveryoneIfNoAclFound, clusterSecret, acceptUnprovenNodes } =
      config.security;
    checkConsoleLogin(config.security, (path, message) => reject(['security', ...path], message));
    checkIssuers(config, (path, message) => reject(['security', ...path], message));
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
export type NodeConfig = z.output<typeof configSchema> & {
  /** True in `odradek dev` and in a test cluster with `acceptAnyToken`. It is not a config key, so that no file or variable can set it on another node. */
  readonly isDevelopment?: boolean;
  /** Present if the config was read from its sources. It is not a config key either. */
  readonly placeholders?: Placeholders;
};

/** True stands for all variables of the file. */
export type ExpandedVariables = true | 'clusterSecret';

/** The uses that a node still has for placeholders in its file, which earlier releases took literally. */
export interface Placeholders {
  /** The keys whose value is the text of a placeholder. */
  readonly literalKeys: readonly string[];
  /** The placeholder that other nodes may still have as their cluster secret. */
  readonly clusterSecret?: string;
  /** The variables that later starts require, once `clusterSecret` is no longer needed. */
  readonly settles?: ExpandedVariables;
}

/** The configuration as a caller writes it: keys with a default may be left out. */
export type NodeConfigInput = z.input<typeof configSchema>;

export const auditModeOf = ({ auditLog, edition }: NodeConfig): NodeConfig['auditLog'] =>
  auditLog ?? (edition === undefined ? undefined : 'always');
