/** The table of the settings that must agree, and the safe values that a node derives from it. */

import { expect, test } from 'vitest';
import { COMPARED_SETTINGS } from '../../../src/core/server/config/compared-settings.ts';
import type { NodeConfigInput } from '../../../src/core/server/config/config.ts';
import { nodeConfig } from '../../../src/core/server/config/config-check.ts';
import { configKey, configKeys } from '../../../src/core/server/config/config-keys.ts';
import { issuersOf } from '../../../src/core/server/config/oauth-config.ts';
import { authorizationOptions } from '../../../src/core/server/config/security-settings.ts';
import { AgreedSettings } from '../../../src/core/server/membership/agreed-settings.ts';
import { EMPTY_IMAGE } from '../../../src/node/metadata.ts';

const under = (sections: string, keys: string): string[] =>
  sections.split(' ').flatMap((section) => keys.split(/\s+/).map((key) => section + key));

/** The keys that are not compared, by reason. Add a key here only if no value of it can delete or expose data. */
const LOCAL_KEYS: Readonly<Record<string, string[]>> = {
  'says who and where the node is': [
    ...under('', 'nodeId dataDir host port advertisedHost advertisedPort healthPort rack machine'),
    ...under('kafka. listeners.NAME.', 'port host advertisedHost advertisedPort certFile keyFile'),
    ...under(
      '',
      'listeners.NAME.encoding registry.port registry.host security.tls.keyFile security.tls.caFile',
    ),
  ],
  'describes what is in front of the node, and admits nothing by default': [
    ...under('', 'allowedOrigins security.trustedProxies'),
    ...under('kafka. listeners.NAME.', 'proxyProtocol proxyTerminatesTls'),
    ...under('security.console.', 'clientId clientSecret scopes logoutUrl'),
  ],
  'holds further secrets during a rotation': [
    'security.acceptedClusterSecrets',
    ...under('security.oauthBearer. security.issuers.NAME.', 'acceptedSecrets'),
  ],
  'is checked against the quorum or the feature level': under('', 'voters bootstrapAlone catalogueVersion'),
  'leads to the object store, whose identity the node checks there': under(
    'tieredStorage.',
    'url endpoint region forcePathStyle accessKeyId secretAccessKey sse sseKmsKeyId',
  ),
  "concerns the node's own log lines, or its copy of what is already deleted": under(
    '',
    'logLevel logPretty limits.trashDelayMs',
  ),
  'says how soon the node acts, not what it may delete': under(
    'limits.',
    `retentionCheckMs tieredUploadIntervalMs tieredSweepIntervalMs compactionCheckMs scrubIntervalMs electionTimeoutMs
    raftHeartbeatMs raftSnapshotEntries wipedVoterTimeoutMs brokerSessionTimeoutMs brokerHeartbeatMs replicaLagTimeMaxMs
    leaderRebalanceIntervalMs slowSyncMsMin controlledShutdownTimeoutMs groupInitialRebalanceDelayMs
    groupRebalanceTimeoutMsMax httpBodyTimeoutMs endUserRequestTimeoutMs loginTimeoutMs connectionIdleTimeoutMs`,
  ),
  "sizes the node's caches and I/O": [
    ...under('tieredStorage.', 'cacheBytesMax readsMax'),
    ...under(
      'limits.',
      `tailCacheBytesMax readCacheBytesMax shareCacheBytesMax unwrittenBytesMax fetchSessionPartitionsMax
      keyIndexMemoryBytesMax directBytesPerSecondMin fetchBytesMax tieredUploadsMax journalBytesMax recoveryScanBytes
      scrubBytesPerSecondMax filterReplayBytesPerSecMax shareKeyIndexBytesMax`,
    ),
  ],
  'rejects or delays requests at the limit': [
    'registry.workMax',
    ...under(
      'limits.',
      `requestBytesMax decompressedBytesMax delayedRecordsMax trackedJobsBytesMax subscriptionEntriesMax
      subscriptionEntriesPerConnectionMax httpBodyBytesMax httpDecodedBytesMax httpInFlightBytesMax idempotencyKeysMax
      requestEntriesMax responseBytesMax regexSizeMax connectionsMax connectionsPerAddressMax connectionRateMax
      connectionRatePerAddressMax connectionsPerPrincipalMax connectionRatePerPrincipalMax endUserRecordBytesMax
      endUserKeysPerPatternMax endUserRequestBytesMax endUserRequestEntriesMax endUserHttpDecodedBytesMax
      endUserRequestRateMax endUserBytesPerSecMax endUserWorkMsPerSecMax endUserConnectionsMax endUserSubscriptionsMax
      endUserSubscriptionBytesMax endUsersSubscriptionBytesMax endUsersWorkMsPerSecMax endUsersConnectionsPercentMax
      endUsersProducersMax endUsersBufferBytesMax bytesBeforeLoginMax loginFailureRatePerAddressMax inFlightRequestsMax
      connectionBuffersBytesMax producerStatesMax diskFreeBytesMin groupsMax groupsPerPrincipalMax groupMembersMax
      sharePartitionsMax sharePartitionsPerGroupMax shareSessionsMax shareWindowRecordsMax shareLimitedKeysMax
      shareRangesMax groupMinSessionTimeoutMs groupMaxSessionTimeoutMs groupIdBytesMax memberIdBytesMax
      memberMetadataBytesMax subscribedTopicsMax offsetMetadataBytesMax commitsPendingMax transactionMaxTimeoutMs
      transactionalIdLengthMax transactionsListedMax`,
    ),
  ],
};

type Overrides = Partial<NodeConfigInput>;

/** Returns the settings of node 1, which has registered with the other nodes. */
function compared(...nodes: Overrides[]): AgreedSettings {
  let image = EMPTY_IMAGE;
  const ignore = () => {};
  const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore, child: () => logger };
  const all = nodes.map(
    (overrides, at) =>
      new AgreedSettings({
        config: nodeConfig({ nodeId: at + 1, dataDir: 'data', voters: ['1@n1:7001'], ...overrides }),
        logger,
        meter: undefined,
        incarnationId: 'first',
        image: () => image,
      }),
  );
  const registration = {
    incarnationId: 'first',
    directoryId: '',
    listeners: [],
    rack: null,
    cleanShutdown: true,
  };
  image = image.apply(
    [
      { type: 'RegisterBroker', brokerId: 1, brokerEpoch: -1, ...registration },
      ...all.map(({ own }, at) => ({ type: 'NodeSettings', brokerId: at + 1, settings: own }) as const),
    ],
    1,
  );
  const [first = expect.fail('no node')] = all;
  first.onApplied();
  return first;
}

const SECRET = 'a secret of at least thirty-two characters';
const acls = (...superUsers: string[]) => ({ security: { acls: true, superUsers } });

test('every config key is either compared or listed as local', () => {
  // The names of the issuers are compared too, although they are no key.
  const listed = [...Object.keys(COMPARED_SETTINGS), ...Object.values(LOCAL_KEYS).flat()];
  expect(listed.sort()).toEqual([...configKeys().keys(), 'security.issuers'].sort());
});

test('a secret is reported only as set', () => {
  const keys = { secret: SECRET, acceptedSecrets: [SECRET], expectedAudience: ['odradek'] };
  const { own } = compared({
    security: { clusterSecret: SECRET, acceptedClusterSecrets: [SECRET], issuers: { staff: keys } },
  });
  expect(JSON.stringify(own)).not.toContain(SECRET);
  for (const { name, value } of own)
    if (configKey(name)?.isSecret) expect(['', 'set'], name).toContain(value.join());
});

test('nodes do not differ by a rotation, the order of a list, a spelled-out default or a listener of their own', () => {
  const { differences } = compared(
    { edition: 2027, security: { ...acls('User:a', 'User:b').security, clusterSecret: SECRET } },
    {
      edition: 2027,
      erasureDeadlineMs: 7 * 86_400_000,
      kafka: { port: 9092 },
      security: { ...acls('User:b', 'User:a').security, clusterSecret: `new ${SECRET}` },
    },
  );
  expect(differences).toEqual([]);
});

test.each<[string, Overrides, Overrides, Overrides]>([
  ['deletion', {}, { allowTopicDeletion: false }, { allowTopicDeletion: false }],
  [
    'offsets',
    { limits: { offsetsRetentionMs: 60_000 } },
    {},
    { limits: { offsetsRetentionMs: 604_800_000 } },
  ],
  [
    'producers on a full node',
    { limits: { producerRetryWindowMs: 86_400_000 } },
    {},
    { limits: { producerRetryWindowMs: 86_400_000 } },
  ],
  [
    'a longer deadline',
    { erasureDeadlineMs: 1000 },
    { erasureDeadlineMs: 5000 },
    { erasureDeadlineMs: 5000 },
  ],
  ['no deadline', { edition: 2027 }, {}, { edition: 2027, erasureDeadlineMs: 0 }],
  [
    'one replica',
    { topicDefaults: { replicationFactor: 1 } },
    {},
    { topicDefaults: { replicationFactor: 3 } },
  ],
  [
    'too many replicas',
    { topicDefaults: { replicationFactor: 9 } },
    {},
    { topicDefaults: { replicationFactor: 3 } },
  ],
  [
    'min ISR 1',
    { topicDefaults: { minInsyncReplicas: 1 } },
    {},
    { topicDefaults: { minInsyncReplicas: undefined } },
  ],
  ['min ISR 3', { topicDefaults: { minInsyncReplicas: 3 } }, {}, { topicDefaults: { minInsyncReplicas: 3 } }],
  [
    'a policy',
    {},
    { topicPolicy: { replicationFactorMin: 3 } },
    { topicPolicy: { replicationFactorMin: 3 } },
  ],
  [
    'a retention limit',
    { topicPolicy: { retentionMsMax: 1 } },
    {},
    { topicPolicy: { retentionMsMax: undefined } },
  ],
  ['errors of jobs', {}, { edition: 2027 }, { jobErrorsForEndUsers: 'public' }],
])('the safe value does not depend on which node has it: %s', (_, one, other, safe) => {
  expect(compared(one, other, other).config).toMatchObject(safe);
  expect(compared(other, other, one).config).toMatchObject(safe);
});

test('one node can neither add a super user nor lock out the operator', () => {
  const superUsersOf = (...nodes: Overrides[]) => compared(...nodes).config.security.superUsers;
  const right = acls('User:admin');
  expect(superUsersOf({}, right, right)).toEqual(['User:admin']);
  expect(superUsersOf(acls('User:admin', 'User:eve'), right, right)).toEqual(['User:admin']);
  expect(superUsersOf(right, right, acls('User:amdin'))).toEqual(['User:admin']);
});

test('the first node of a cluster that enables ACLs step by step denies nothing', () => {
  const first = { security: { acls: true, allowEveryoneIfNoAclFound: true } };
  expect(compared({}, {}, first).config.strictest?.security).toMatchObject(first.security);
  expect(compared({}, first, first).config.security).toMatchObject(first.security);
});

test.each<[string, Overrides, Overrides]>([
  ['acls', { security: { acls: false } }, acls('User:a')],
  ['loginRequired', { security: { loginRequired: false } }, { security: { loginRequired: true } }],
  [
    'allowEveryoneIfNoAclFound',
    { security: { ...acls('User:a').security, allowEveryoneIfNoAclFound: true } },
    { security: { ...acls('User:a').security, allowEveryoneIfNoAclFound: false } },
  ],
])('%s denies by the own file or half of the nodes, and guards deletions by any node', (_, open, strict) => {
  expect(compared(strict, open, open).config).toMatchObject(strict);
  expect(compared(open, strict, strict).config).toMatchObject(strict);
  expect(compared(open, open, strict, strict).config).toMatchObject(strict);
  expect(compared(open, open, strict).config).toMatchObject({ ...open, strictest: strict });
  expect(compared(open, strict, strict).config.strictest).toBeUndefined();
});

test('nodes must authenticate if one requires it and all can', () => {
  const strict = { security: { clusterSecret: SECRET } };
  const lenient = { security: { clusterSecret: SECRET, acceptUnprovenNodes: true } };
  expect(compared(lenient, strict, strict).config.security.acceptUnprovenNodes).toBe(false);
  expect(compared(lenient, lenient, {}).config.security.acceptUnprovenNodes).toBe(true);
});

test('a listener requires authentication if it does so on half of the nodes', () => {
  const open = { kafka: { port: 9092, loginRequired: false }, security: { loginRequired: true } };
  const closed = { kafka: { port: 9092 }, security: { loginRequired: true } };
  const isRequired = (...nodes: Overrides[]) =>
    authorizationOptions(compared(...nodes).config).loginRequiredAt?.get('kafka');
  expect([
    isRequired(open, open),
    isRequired(open, closed),
    isRequired({ kafka: { port: 1 } }, closed),
    isRequired(open, open, closed),
  ]).toEqual([false, true, true, false]);
});

test('a node that lacks a check of tokens, or the namespace of the edition, uses that of the others', () => {
  const oauthBearer = { secret: SECRET, expectedAudience: ['odradek'] };
  const right = { edition: 2027, security: { oauthBearer: { ...oauthBearer, requiredScope: 'records' } } };
  const settings = compared({ security: { oauthBearer } }, right, right);
  expect(issuersOf(settings.config)).toMatchObject([{ name: 'oauth', requiredScope: 'records' }]);
});

test('the namespace of the edition requires the own file or half of the nodes, and its checks one node', () => {
  const without = { security: { oauthBearer: { secret: SECRET, expectedAudience: ['odradek'] } } };
  const adopted = { ...without, edition: 2027 };
  const nameOf = (...nodes: Overrides[]) => issuersOf(compared(...nodes).config)[0]?.name;
  expect(nameOf(without, without, adopted)).toBeUndefined();
  expect([nameOf(adopted, without, without), nameOf(without, adopted)]).toEqual(['oauth', 'oauth']);
  expect(compared(without, without, adopted).userRules.endsReplacedSessions).toBe(true);
});

test('the edition removes grants and changes existing topics only once all nodes have it', () => {
  const edition = { edition: 2027 };
  expect(compared(edition, {})).toMatchObject({ hasEdition: false, userRules: { removesGrants: false } });
  expect(compared(edition, edition)).toMatchObject({ hasEdition: true, userRules: { removesGrants: true } });
});

test('a node adopts the required claims of the others, and the lowest backdating of tokens', () => {
  const withIssuer = (keys: object) => ({
    security: { issuers: { staff: { secret: SECRET, expectedAudience: ['odradek'], ...keys } } },
  });
  const requiredClaims = ['hd=example.com'];
  const { config } = compared(withIssuer({ iatBackdateMs: 300_000 }), withIssuer({ requiredClaims }));
  expect(config.security.issuers?.staff).toMatchObject({ requiredClaims, iatBackdateMs: 0 });
});
