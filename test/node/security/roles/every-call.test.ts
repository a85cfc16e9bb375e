/**
 * Tries every role against every API, job call, job command and HTTP operation. The calls come from their catalogues.
 * The expectations are written by hand, and a call that they do not name must be denied to every role.
 */

import { beforeAll, expect, test } from 'vitest';
import { entriesOf, type Grant, type RoleName, storedGrantOf } from '../../../../src/client/admin/roles.ts';
import type { MetadataRecord } from '../../../../src/core/cluster/metadata/records.ts';
import { OPERATION, PATTERN, PERMISSION, RESOURCE } from '../../../../src/core/protocol/access/access.ts';
import { apiActionOf } from '../../../../src/core/protocol/access/actions.ts';
import { ERROR_CODE, type KafkaError } from '../../../../src/core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../../src/core/protocol/feature-levels.ts';
import { AccessControl } from '../../../../src/core/server/apis/auth/access-control.ts';
import { OPERATIONS } from '../../../../src/http/operations.ts';
import { JOB_CHANGES, JOB_QUERIES } from '../../../../src/queues/protocol/job-calls.ts';
import { QueryJobs, RunJobCalls } from '../../../../src/queues/protocol/messages/job-calls.ts';
import { JOB_COMMAND, UpdateJobs } from '../../../../src/queues/protocol/messages/update-jobs.ts';
import { withRoles } from '../../../core/security/roles/support.ts';
import { CLIENT, OPEN_ACCESS, resetWorld, world } from '../../../core/server/apis/support/fake-broker.ts';
import { isDenied, NAME } from '../../../core/server/apis/support/sample-requests.ts';
import { SERVED_APIS } from '../../../support/served-apis.ts';

/** Each role is granted on `NAME`, which is also the topic, the queue, the group and the mirror of each request. */
const OPTIONS: Record<RoleName, Partial<Grant>> = {
  producer: { 'transactional-id': [NAME] },
  consumer: { group: [NAME] },
  adder: {},
  viewer: {},
  caller: {},
  worker: {},
  operator: {},
  'end-users': {},
  'job-progress': {},
  streams: { read: [NAME] },
  source: { write: [NAME] },
  outbox: { queue: [NAME] },
  sink: { read: [NAME] },
  'mirror-source': { group: [NAME] },
  'mirror-target': {},
  standby: {},
  'standby-source': {},
  'standby-target': {},
  backup: { name: '*' },
  nest: { read: [NAME] },
};
const GRANTS: Record<string, Grant> = {
  ...Object.fromEntries(
    Object.entries(OPTIONS).map(([role, options]) => [role, { role, name: NAME, ...options } as Grant]),
  ),
  auditor: { role: 'viewer', name: '*' },
  neighbour: { role: 'adder', name: `${NAME}2` },
};

const EVERYBODY = Object.keys(GRANTS).join(' ');
const ADMINS = 'mirror-target standby';
const VIEWERS = 'viewer auditor';
const MEMBERS = 'consumer worker operator streams sink nest';
const READERS = `${MEMBERS} ${VIEWERS} ${ADMINS} source outbox mirror-source standby-source`;
const WRITERS = 'producer caller worker operator source outbox';
const JOB_WRITERS = 'caller worker operator outbox';
const GROUP_VIEWERS = `${MEMBERS} ${VIEWERS} mirror-source`;

/** Pairs of users and the calls that exactly these users may make. */
type Expected = readonly (readonly [users: string, calls: string])[];

const APIS: Expected = [
  [EVERYBODY, 'ApiVersions DescribeCluster SaslAuthenticate SaslHandshake GrantCredit Unsubscribe'],
  [EVERYBODY, 'EndConsoleSession'],
  // These fail for every caller, but not for lack of a permission.
  [EVERYBODY, 'CreateDelegationToken RenewDelegationToken ExpireDelegationToken DescribeDelegationToken'],
  // It requires a password or a token, which these callers lack.
  ['', 'CreateConsoleSession'],
  // These omit what the caller may not see.
  [EVERYBODY, 'ListGroups ListTransactions'],
  [
    `${READERS} ${WRITERS} adder end-users backup standby-target`,
    `Metadata ListOffsets OffsetForLeaderEpoch DescribeDelayTopic DescribeRewind DescribeStandbys DescribeTopicOrigins
     DescribeTopicPartitions`,
  ],
  [READERS, 'Fetch CountRecords DescribeProducers FindDeadLetters ListDelayedRecords'],
  [`${READERS} end-users`, 'LookupKeys Subscribe'],
  [`${VIEWERS} operator streams source mirror-source standby standby-source`, 'DescribeConfigs'],
  [`${WRITERS} adder`, 'Produce'],
  [`${WRITERS} adder neighbour streams standby nest`, 'InitProducerId'],
  [WRITERS, 'PromoteDelayedRecords'],
  ['producer', 'AddPartitionsToTxn EndTxn'],
  ['producer auditor', 'DescribeTransactions'],
  ['caller worker operator source outbox nest', 'CreateTopics'],
  ['operator standby', 'DeleteTopics DeleteRecords AcceptRecordLoss'],
  ['operator', 'AlterConfigs IncrementalAlterConfigs DeleteGroups DeleteShareGroupOffsets OffsetDelete'],
  [
    MEMBERS,
    `JoinGroup SyncGroup Heartbeat LeaveGroup OffsetCommit ConsumerGroupHeartbeat ShareGroupHeartbeat StreamsGroupHeartbeat
     ShareFetch ShareAcknowledge AlterMissedDeletions AlterShareGroupOffsets DiscardShareRecords`,
  ],
  [
    `${GROUP_VIEWERS} caller`,
    `FindCoordinator DescribeGroups ConsumerGroupDescribe ShareGroupDescribe StreamsGroupDescribe OffsetFetch
     DescribeMissedDeletions DescribeShareGroupOffsets DescribeSharePartition ListShareRecords`,
  ],
  [GROUP_VIEWERS, 'ListShareKeys'],
  // End users get another error, before any part is authorized.
  [`${GROUP_VIEWERS} end-users job-progress`, 'DescribeQueueParts'],
  [`${JOB_WRITERS} adder`, 'RunJobCalls UpdateJobs'],
  [`${JOB_WRITERS} ${VIEWERS}`, 'QueryJobs ListJobs'],
  [`${JOB_WRITERS} ${VIEWERS} adder backup standby-target`, 'DescribeJobs'],
  ['auditor', 'DescribeClientQuotas ListConfigResources'],
  [
    `${ADMINS} auditor backup standby-source standby-target`,
    `DescribeAcls DescribeBackups DescribeFreezes DescribeLogDirs DescribeMirrors DescribeQuorum DescribeRedundancy DescribeRestores
     DescribeUserScramCredentials ListPartitionReassignments DescribeUser CheckAcls DescribeClusterOperation`,
  ],
  [`${ADMINS} backup`, 'BeginBackup RenewBackup EndBackup ReadBackupMetadata ReadBackupRecords'],
  [`${ADMINS} standby-source`, 'TakeStandbyCut ReadStandbyCut ReportStandbyCut'],
  [
    `${ADMINS} standby-target`,
    'MirrorHeartbeat MirrorTopics MirrorPositions StoreStandbyCut DescribeHeldCut',
  ],
  // The topic of this request does not belong to the mirror of standby-target.
  [ADMINS, 'MirrorRecords'],
  [
    ADMINS,
    `AlterRole CreateAcls DeleteAcls AlterUserScramCredentials AddRaftVoter RemoveRaftVoter UnregisterBroker AdmitBroker UpdateFeatures
     AlterPartitionReassignments ElectLeaders WriteTxnMarkers BeginRestore RestoreRecords RestoreState EndRestore AlterFreeze
     ConfirmFrozen DrainKeyedWrites PromoteMirror ReverseMirror RewindMirror SkipOffsets SealStandby RetireStandby RecoverTopic
     DescribeSessions EndSessions RotatePassword AlterReplicaLogDirs`,
  ],
  // These also require `alterConfigs` on the cluster, which no role grants together with `alter`.
  ['', 'StartClusterOperation CancelClusterOperation'],
];

const STATUS = { topic: `${NAME}.status` };
const NO_TRANSACTION = { transactionalId: null };
const FIELDS: Readonly<Record<string, object>> = {
  Produce: NO_TRANSACTION,
  InitProducerId: NO_TRANSACTION,
  ShareAcknowledge: NO_TRANSACTION,
  AddPartitionsToTxn: { transactions: [] },
  RunJobCalls: STATUS,
  UpdateJobs: STATUS,
  QueryJobs: STATUS,
  ListJobs: STATUS,
  DescribeJobs: STATUS,
};

const words = (text = '') => [...new Set(text.match(/\S+/g))].sort();

/** Returns the users that are allowed. */
async function check(
  expected: Expected,
  call: string,
  isAllowed: (user: string) => Promise<boolean>,
): Promise<string[]> {
  const allowed: string[] = [];
  for (const user of words(EVERYBODY)) if (await isAllowed(user)) allowed.push(user);
  const [users] = expected.find(([, calls]) => words(calls).includes(call)) ?? [];
  expect.soft(allowed.join(' '), call).toBe(words(users).join(' '));
  return allowed;
}

const RECORDS = Object.entries(GRANTS).flatMap(([user, grant]): MetadataRecord[] => [
  { type: 'Role', principal: `User:${user}`, ...storedGrantOf(grant) },
  ...entriesOf(`User:${user}`, grant).map(
    ({ principal, host, resource, name, pattern, operation, keys = '' }) => ({
      type: 'AccessControlEntry' as const,
      principal,
      host,
      resourceType: RESOURCE[resource],
      resourceName: name,
      patternType: PATTERN[pattern],
      operation: OPERATION[operation],
      permissionType: PERMISSION.allow,
      keyPattern: keys,
    }),
  ),
]);

beforeAll(() => {
  resetWorld();
  world.onController = async () => ({ topics: [], results: [] });
  world.image = world.image.apply(
    [{ type: 'CatalogueLevel', level: FEATURE_LEVEL.roles }, ...RECORDS],
    world.image.index + 1,
  );
  const access = new AccessControl({ ...OPEN_ACCESS, acls: true }, () => world.image, world.logger);
  world.context = { ...world.context, access };
});

test.each(SERVED_APIS.map(({ api }) => api))('$name', async (api) => {
  const allowed = await check(APIS, api.name, async (name) => {
    const from = { ...CLIENT, caller: { ...CLIENT.caller, principal: { type: 'User', name } } };
    return !(await isDenied(api, from, FIELDS[api.name]));
  });
  // A viewer may make only calls that are declared as changing nothing.
  if (allowed.includes('auditor')) expect(['view', 'session']).toContain(apiActionOf(api).action);
});

test('job calls and job commands', async () => {
  const { root, as } = await withRoles(GRANTS);
  await root.queue(NAME).add(1, { jobId: 'first' });
  const links = new Map(words(EVERYBODY).map((user) => [user, as(user).internalCluster()]));
  const linkOf = (user: string) => links.get(user) ?? expect.fail(user);
  const DENIAL = ERROR_CODE.TOPIC_AUTHORIZATION_FAILED;
  const unlessDenied = (error: KafkaError) => (error.errorCode === DENIAL ? false : Promise.reject(error));
  const callsOf = (name: string) => [{ name, args: '{}', nowMs: 0 }];
  const adding = `${JOB_WRITERS} adder`;

  for (const name of Object.keys(JOB_CHANGES))
    await check(
      [
        [adding, 'add'],
        [JOB_WRITERS, name],
      ],
      name,
      (user) =>
        linkOf(user)
          .sendAny(
            RunJobCalls,
            { ...STATUS, batches: [{ session: '', sequence: 0, calls: callsOf(name) }] },
            0,
          )
          .then(({ batches }) => !batches[0]?.results[0]?.startsWith(`![${DENIAL},`), unlessDenied),
    );
  for (const name of Object.keys(JOB_QUERIES))
    await check([[`${JOB_WRITERS} ${VIEWERS}`, name]], name, (user) =>
      linkOf(user)
        .sendAny(QueryJobs, { ...STATUS, calls: callsOf(name), waitMs: 0 }, 0)
        .then(() => true, unlessDenied),
    );
  for (const [name, type] of Object.entries(JOB_COMMAND))
    await check(
      [
        [adding, 'add flush'],
        [JOB_WRITERS, name],
      ],
      name,
      (user) =>
        linkOf(user)
          .sendAny(UpdateJobs, { ...STATUS, commands: [{ type, id: '', token: `${'t'.repeat(22)}-1` }] }, 0)
          .then(({ results }) => results[0]?.errorCode !== DENIAL, unlessDenied),
    );
}, 120_000);

test('HTTP operations', async () => {
  const { root, http } = await withRoles(GRANTS);
  await root.queue(NAME).add(1);
  const operations: Expected = [
    [EVERYBODY, 'listClustersV3'],
    [`${WRITERS} adder`, 'addJobs'],
    [
      WRITERS,
      'produceRecords produceValues produceWebhook produceV2 produceToPartitionV2 produceV3 produceBatchV3',
    ],
    [`${READERS} end-users`, 'getLatest getHistory readRecords followEvents'],
  ];
  for (const { id, method, path } of OPERATIONS)
    await check(operations, id, async (user) => {
      const filled = path.replace('{partition}', '0').replace(/\{\w+\}/g, NAME);
      return (await http(user, filled, method === 'POST' ? { value: 1 } : undefined)) !== 403;
    });
}, 120_000);
