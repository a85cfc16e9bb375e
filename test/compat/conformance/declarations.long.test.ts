/**
 * Declares resources, reads them back and compares, as Terraform's Kafka provider and Kubernetes operators do. Such a
 * tool never converges if it reads anything that it did not declare. Brokers apply changes asynchronously, so reads poll.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { OPERATION, PATTERN, PERMISSION } from '../../../src/core/protocol/access/access.ts';
import { ZERO_UUID } from '../../../src/core/protocol/bytes/uuid.ts';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { AlterClientQuotas } from '../../../src/core/protocol/messages/alter-client-quotas.ts';
import { AlterConfigs } from '../../../src/core/protocol/messages/alter-configs.ts';
import { AlterReplicaLogDirs } from '../../../src/core/protocol/messages/alter-replica-log-dirs.ts';
import { AlterUserScramCredentials } from '../../../src/core/protocol/messages/alter-user-scram-credentials.ts';
import { ApiVersions } from '../../../src/core/protocol/messages/api-versions.ts';
import { CreateAcls } from '../../../src/core/protocol/messages/create-acls.ts';
import { CreateTopics } from '../../../src/core/protocol/messages/create-topics.ts';
import {
  CreateDelegationToken,
  DescribeDelegationToken,
  ExpireDelegationToken,
  RenewDelegationToken,
} from '../../../src/core/protocol/messages/delegation-tokens.ts';
import { DeleteAcls } from '../../../src/core/protocol/messages/delete-acls.ts';
import { DescribeAcls } from '../../../src/core/protocol/messages/describe-acls.ts';
import { DescribeClientQuotas } from '../../../src/core/protocol/messages/describe-client-quotas.ts';
import { DescribeConfigs } from '../../../src/core/protocol/messages/describe-configs.ts';
import { DescribeGroups } from '../../../src/core/protocol/messages/describe-groups.ts';
import { DescribeLogDirs } from '../../../src/core/protocol/messages/describe-log-dirs.ts';
import { DescribeUserScramCredentials } from '../../../src/core/protocol/messages/describe-user-scram-credentials.ts';
import { FindCoordinator } from '../../../src/core/protocol/messages/find-coordinator.ts';
import { IncrementalAlterConfigs } from '../../../src/core/protocol/messages/incremental-alter-configs.ts';
import { ListGroups } from '../../../src/core/protocol/messages/list-groups.ts';
import { OffsetCommit } from '../../../src/core/protocol/messages/offset-commit.ts';
import { KafkaPeer } from '../../core/server/support/kafka-peer.ts';
import { type Brokers, START_TIMEOUT_MS, startBrokers } from './brokers.ts';

const MIN_ISR = 'min.insync.replicas';
const [TOPIC, GROUP] = [2, 32];
const SOURCE = { topic: 1, group: 8 };
const [SET, DELETE] = [0, 1];
const OK = { errorCode: ERROR_CODE.NONE };

type Configs = Readonly<Record<string, string>>;

let brokers: Brokers;
let peer: KafkaPeer;

beforeAll(async () => {
  brokers = await startBrokers({
    edition: 2027,
    odradek: {
      topicDefaults: { minInsyncReplicas: 2 },
      security: { acls: true, superUsers: ['User:ANONYMOUS'] },
    },
    kafka: {
      [MIN_ISR]: '2',
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users': 'User:ANONYMOUS',
      'offsets.topic.num.partitions': '1',
    },
  });
  peer = new KafkaPeer(brokers.bootstrap);
}, START_TIMEOUT_MS);

afterAll(async () => {
  peer?.close();
  await brokers?.stop();
});

const eventually = <T>(read: () => Promise<T>) => expect.poll(() => read(), { timeout: 30_000 });
const entriesOf = (configs: Configs) => Object.entries(configs).map(([name, value]) => ({ name, value }));

async function createTopic(name: string, configs: Configs = {}) {
  const topics = [
    { name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: entriesOf(configs) },
  ];
  const [created] = (await peer.call(CreateTopics, 7, { topics, timeoutMs: 30_000, validateOnly: false }))
    .topics;
  expect(created).toMatchObject(OK);
  return created?.configs ?? [];
}

describe('configs', () => {
  const overridesIn = (configs: readonly { name: string; value: string | null; configSource: number }[]) =>
    Object.fromEntries(
      configs
        .filter(({ configSource }) => configSource === SOURCE.topic || configSource === SOURCE.group)
        .map(({ name, value }) => [name, value]),
    );

  async function read(resourceName: string, resourceType = TOPIC) {
    const resources = [{ resourceType, resourceName, configurationKeys: null }];
    const request = { resources, includeSynonyms: true, includeDocumentation: false };
    const configs = (await peer.call(DescribeConfigs, 4, request)).results[0]?.configs ?? [];
    const minIsr = configs.find(({ name }) => name === MIN_ISR);
    if (minIsr)
      expect(minIsr.synonyms[0]).toMatchObject({ value: minIsr.value, source: minIsr.configSource });
    return { overrides: overridesIn(configs), minIsr: minIsr?.value };
  }

  async function replace(resourceName: string, configs: Configs) {
    const resources = [{ resourceType: TOPIC, resourceName, configs: entriesOf(configs) }];
    expect((await peer.call(AlterConfigs, 2, { resources, validateOnly: false })).responses).toMatchObject([
      OK,
    ]);
  }

  async function reconcile(resourceName: string, wanted: Configs, resourceType = TOPIC) {
    const { overrides } = await read(resourceName, resourceType);
    const configs = Object.keys({ ...overrides, ...wanted }).map((name) => ({
      name,
      configOperation: name in wanted ? SET : DELETE,
      value: wanted[name] ?? null,
    }));
    const request = { resources: [{ resourceType, resourceName, configs }], validateOnly: false };
    expect((await peer.call(IncrementalAlterConfigs, 1, request)).responses).toMatchObject([OK]);
  }

  test('a new topic has only the declared ones', async () => {
    const overrides = { 'retention.ms': '1000', 'cleanup.policy': 'delete' };
    expect(overridesIn(await createTopic('new', overrides))).toEqual(overrides);
    await eventually(() => read('new')).toEqual({ overrides, minIsr: '2' });
  });

  test.each([
    ['AlterConfigs', replace],
    ['IncrementalAlterConfigs', reconcile],
  ])("%s converges, and falls back to the node's min.insync.replicas", async (topic, apply) => {
    await createTopic(topic);
    const steps: Configs[] = [
      { 'retention.ms': '1000' },
      { 'retention.ms': '2000', [MIN_ISR]: '2' },
      {},
      { [MIN_ISR]: '3' },
      { 'cleanup.policy': 'compact,delete' },
      { [MIN_ISR]: '1' },
      {},
    ];
    await eventually(() => read(topic)).toMatchObject({ minIsr: '2' });
    for (const overrides of steps) {
      await apply(topic, overrides);
      await eventually(() => read(topic)).toEqual({ overrides, minIsr: overrides[MIN_ISR] ?? '2' });
    }
  });

  test('a group has only the declared ones', async () => {
    for (const overrides of [{ 'consumer.session.timeout.ms': '50000' }, {}] as Configs[]) {
      await reconcile('g', overrides, GROUP);
      await eventually(() => read('g', GROUP)).toEqual({ overrides });
    }
  });
});

test("ACLs can be listed and deleted by each of Kafka's resource types and operations", async () => {
  const entry = {
    principal: 'User:ada',
    host: '*',
    operation: OPERATION.read,
    permissionType: PERMISSION.allow,
  };
  const resource = { resourceType: TOPIC, resourceName: 'orders' };
  const creations = [{ ...resource, ...entry, resourcePatternType: PATTERN.prefixed }];
  expect((await peer.call(CreateAcls, 3, { creations })).results).toMatchObject([OK]);
  const all = {
    resourceTypeFilter: 1,
    resourceNameFilter: null,
    patternTypeFilter: PATTERN.any,
    principalFilter: null,
    hostFilter: null,
    operation: OPERATION.any,
    permissionType: PERMISSION.any,
  };
  const declared = { resources: [{ ...resource, patternType: PATTERN.prefixed, acls: [entry] }] };
  await eventually(() => peer.call(DescribeAcls, 3, all)).toMatchObject(declared);
  for (const filter of [
    ...[3, 4, 5, 6, 7].map((resourceTypeFilter) => ({ ...all, resourceTypeFilter })),
    ...[12, 13, 14, 15].map((operation) => ({ ...all, operation })),
  ]) {
    expect(await peer.call(DescribeAcls, 3, filter)).toMatchObject({ ...OK, resources: [] });
    const { filterResults } = await peer.call(DeleteAcls, 3, { filters: [filter] });
    expect(filterResults).toMatchObject([{ ...OK, matchingAcls: [] }]);
  }
  const { filterResults } = await peer.call(DeleteAcls, 3, { filters: [all] });
  expect(filterResults).toMatchObject([{ matchingAcls: [entry] }]);
  await eventually(() => peer.call(DescribeAcls, 3, all)).toMatchObject({ ...OK, resources: [] });
});

describe('quotas', () => {
  const user = { entityType: 'user', entityName: 'ada' };
  const client = { entityType: 'client-id', entityName: null };
  const read = (entityType: string, match: string) =>
    peer.call(DescribeClientQuotas, 1, { components: [{ entityType, matchType: 0, match }], strict: false });

  test.each([
    [user, client],
    [client, user],
  ])('an entity is read in one order, however it was declared (%#)', async (...entity) => {
    const quota = { key: 'producer_byte_rate', value: 1024 };
    for (const remove of [false, true]) {
      const request = { entries: [{ entity, ops: [{ ...quota, remove }] }], validateOnly: false };
      const altered = (await peer.call(AlterClientQuotas, 1, request)).entries;
      expect(altered).toMatchObject([{ ...OK, entity: [client, user] }]);
      const entries = remove ? [] : [{ entity: [client, user], values: [quota] }];
      await eventually(() => read('user', 'ada')).toMatchObject({ entries });
    }
  });

  test.each([
    ['user', ''],
    ['client-id', ''],
    ['ip', 'no address'],
  ])('a filter for the %s "%s" matches nothing', async (type, name) => {
    expect(await read(type, name)).toMatchObject({ ...OK, entries: [] });
  });
});

test('a user has only the declared credential', async () => {
  const credential = { mechanism: 2, iterations: 8192 };
  const secret = { salt: new Uint8Array(16).fill(1), saltedPassword: new Uint8Array(64).fill(2) };
  const read = async () =>
    (await peer.call(DescribeUserScramCredentials, 0, { users: [{ name: 'ada' }] })).results;
  await peer.call(AlterUserScramCredentials, 0, {
    deletions: [],
    upsertions: [{ name: 'ada', ...credential, ...secret }],
  });
  await eventually(read).toMatchObject([{ ...OK, credentialInfos: [credential] }]);
  await peer.call(AlterUserScramCredentials, 0, {
    deletions: [{ name: 'ada', mechanism: 2 }],
    upsertions: [],
  });
  await eventually(read).toMatchObject([{ errorCode: ERROR_CODE.RESOURCE_NOT_FOUND }]);
});

describe('groups', () => {
  // This also makes Kafka create its offsets topic, which the other tests need.
  test('an id may have 300 bytes', async () => {
    await createTopic('read');
    const groupId = 'g'.repeat(300);
    await eventually(() =>
      peer.call(FindCoordinator, 3, { key: groupId, keyType: 0, coordinatorKeys: [] }),
    ).toMatchObject(OK);
    const partitions = [
      { partitionIndex: 0, committedOffset: 0, committedLeaderEpoch: -1, committedMetadata: '' },
    ];
    const commit = {
      groupId,
      generationIdOrMemberEpoch: -1,
      memberId: '',
      groupInstanceId: null,
      topics: [{ name: 'read', topicId: ZERO_UUID, partitions }],
    };
    await eventually(() => peer.call(OffsetCommit, 8, commit)).toMatchObject({
      topics: [{ partitions: [OK] }],
    });
  });

  test('a filter for an unknown type or state matches nothing', async () => {
    for (const filter of [
      { typesFilter: ['other'], statesFilter: [] },
      { typesFilter: [], statesFilter: ['other'] },
    ])
      expect(await peer.call(ListGroups, 5, filter)).toMatchObject({ ...OK, groups: [] });
  });

  test('a missing one has authorized operations, unless it is an error', async () => {
    const read = async (version: number) =>
      (await peer.call(DescribeGroups, version, { groups: ['missing'], includeAuthorizedOperations: true }))
        .groups;
    await eventually(() => read(5)).toMatchObject([
      { ...OK, groupState: 'Dead', authorizedOperations: 0b1101_0100_1000 },
    ]);
    expect(await read(6)).toMatchObject([
      { errorCode: ERROR_CODE.GROUP_ID_NOT_FOUND, authorizedOperations: -(2 ** 31) },
    ]);
  });
});

describe('the APIs from which franz-go guesses the version', () => {
  test('include all that Kafka 3.9 offers to clients', async () => {
    const omitted = [4, 5, 6, 7, 52, 53, 54, 56, 58, 59, 62, 63, 67, 70, 71, 72, 73];
    const { apiKeys } = await peer.call(ApiVersions, 3, {
      catalogueVersion: 0,
      clientSoftwareName: 'test',
      clientSoftwareVersion: '1',
    });
    const keys = Array.from({ length: 82 }, (_, key) => key);
    expect(keys.filter((key) => !apiKeys.some(({ apiKey }) => apiKey === key))).toEqual(omitted);
  });

  test('AlterReplicaLogDirs accepts only the directory that the broker has', async () => {
    await createTopic('placed');
    const logDir = (await peer.call(DescribeLogDirs, 2, { topics: [] })).results[0]?.logDir ?? '';
    const move = async (path: string, name: string) => {
      const dirs = [{ path, topics: [{ name, partitions: [0] }] }];
      return (await peer.call(AlterReplicaLogDirs, 2, { dirs })).results[0]?.partitions[0]?.errorCode;
    };
    await eventually(() => move(logDir, 'placed')).toBe(ERROR_CODE.NONE);
    expect(await move(`${logDir}-other`, 'placed')).toBe(ERROR_CODE.LOG_DIR_NOT_FOUND);
    expect(await move(logDir, 'missing')).toBe(ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION);
  });

  test('requests for delegation tokens fail, and leave the connection open', async () => {
    const hmac = Uint8Array.of(1);
    const owner = { ownerPrincipalType: null, ownerPrincipalName: null };
    for (const { errorCode } of [
      await peer.call(CreateDelegationToken, 3, { ...owner, renewers: [], maxLifetimeMs: -1 }),
      await peer.call(RenewDelegationToken, 2, { hmac, renewPeriodMs: -1 }),
      await peer.call(ExpireDelegationToken, 2, { hmac, expiryTimePeriodMs: -1 }),
      await peer.call(DescribeDelegationToken, 3, { owners: null }),
    ])
      expect(errorCode).toBe(ERROR_CODE.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED);
  });
});
