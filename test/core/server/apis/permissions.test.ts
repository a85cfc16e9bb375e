/** Calls every API without permissions, with the required permissions, and with one of them denied. */

import { beforeEach, describe, expect, test } from 'vitest';
import type { MetadataRecord } from '../../../../src/core/cluster/metadata/records.ts';
import {
  CLUSTER_NAME,
  OPERATION,
  PATTERN,
  PERMISSION,
  RESOURCE,
  type Rule,
} from '../../../../src/core/protocol/access/access.ts';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import {
  type OriginalCaller,
  ProxyConnection,
} from '../../../../src/core/protocol/messages/proxy-connection.ts';
import { NODE } from '../../../../src/core/security/principal.ts';
import { AccessControl, deferredPermission } from '../../../../src/core/server/apis/auth/access-control.ts';
import { brokerRoutes } from '../../../../src/core/server/apis/routes.ts';
import { SERVED_APIS } from '../../../support/served-apis.ts';
import { sources } from '../../../tidy/sources.ts';
import { declaredApis } from '../../protocol/support/declared-apis.ts';
import { ask, CLIENT, OPEN_ACCESS, PEER, resetWorld, world } from './support/fake-broker.ts';
import { isDenied, NAME, sampleOf } from './support/sample-requests.ts';

/** The APIs that require no permission, because clients need them to bootstrap and authenticate. */
const OPEN = [
  'ApiVersions',
  'DescribeCluster',
  'SaslAuthenticate',
  'SaslHandshake',
  'CreateConsoleSession',
  'EndConsoleSession',
];
/** The messages of a subscription, which the same connection must have opened with Subscribe. */
const SUBSCRIBED = ['GrantCredit', 'Push', 'Unsubscribe'];
/** The APIs that filter their response instead of rejecting the request. */
const LISTS = ['ListGroups', 'ListTransactions'];

beforeEach(() => {
  resetWorld();
  world.onController = async () => ({ topics: [], results: [] });
  const options = { ...OPEN_ACCESS, acls: true, superUsers: ['User:root'] };
  world.context = { ...world.context, access: new AccessControl(options, () => world.image, world.logger) };
});

const entry = ({ on, operation }: Rule, permissionType: number): MetadataRecord => ({
  type: 'AccessControlEntry',
  resourceType: RESOURCE[on === 'config' ? 'topic' : on],
  resourceName: on === 'cluster' ? CLUSTER_NAME : NAME,
  patternType: PATTERN.literal,
  principal: 'User:ANONYMOUS',
  host: '127.0.0.1',
  operation: OPERATION[operation],
  permissionType,
});

/** These fail for every caller. */
const DISABLED = ['Create', 'Renew', 'Expire', 'Describe'].map((verb) => `${verb}DelegationToken`);

const give = (...records: MetadataRecord[]) => {
  world.image = world.image.apply(records, world.image.index + 1);
};

describe('permissions', () => {
  const served = SERVED_APIS.map(({ api }) => api);
  const ruled = served.filter(({ access }) => access !== 'everybody');

  test('only the bootstrap APIs and the messages of a subscription require no permission', () => {
    const open = [...declaredApis.values()].filter(
      ({ access }) => access === 'everybody' || access.length === 0,
    );
    expect(open.map(({ name }) => name).sort()).toEqual([...OPEN, ...SUBSCRIBED, ...DISABLED].sort());
  });

  test.each(ruled.filter(({ name }) => ![...LISTS, ...DISABLED].includes(name)))('$name', async (api) => {
    const rules = api.access as readonly Rule[];
    expect(await isDenied(api)).toBe(true);
    expect(await isDenied(api, PEER)).toBe(false);
    const root = { ...CLIENT, caller: { ...CLIENT.caller, principal: { type: 'User', name: 'root' } } };
    expect(await isDenied(api, root)).toBe(false);
    give(...rules.map((rule) => entry(rule, PERMISSION.allow)));
    expect(await isDenied(api)).toBe(false);
    const elsewhere = { ...CLIENT, caller: { ...CLIENT.caller, remote: '10.0.0.1:5' } };
    expect(await isDenied(api, elsewhere)).toBe(true);
    for (const rule of rules) give(entry(rule, PERMISSION.deny));
    expect(await isDenied(api)).toBe(true);
  });
});

test('fetching the offsets of the empty group id requires the permission to describe that group', async () => {
  const route = brokerRoutes(world.context, SERVED_APIS).find(({ api }) => api.name === 'OffsetFetch');
  const from = { ...CLIENT, apiVersion: 7, caller: { ...CLIENT.caller, encoding: 'kafka' as const } };
  const request = { groupId: '', topics: null, groups: [], requireStable: false };
  await expect(async () => route?.handler(request, from)).rejects.toMatchObject({
    code: 'GROUP_AUTHORIZATION_FAILED',
  });
});

test('a proxy is trusted only after it has authenticated as a node', async () => {
  const original = { remote: '10.0.0.1:5', listener: 'open', isEncrypted: true, subject: 'CN=root' };
  const handedOver: OriginalCaller[] = [];
  const handOver = (to: OriginalCaller) => void handedOver.push(to);
  const { remote, listener } = PEER.caller;
  const node = { type: NODE, name: 'node-2' };
  await ask(ProxyConnection, original, { ...PEER, caller: { ...PEER.caller, handOver } });
  await ask(ProxyConnection, original, { ...PEER, caller: { ...PEER.caller, handOver, principal: node } });
  expect(handedOver).toEqual([{ remote, listener, isEncrypted: false, subject: null }, original]);
});

test('before authentication, only the handlers of open APIs run', async () => {
  const access = new AccessControl({ ...OPEN_ACCESS, loginRequired: true }, () => world.image, world.logger);
  // Any handler that runs must access another part of the context, which the proxy records.
  const { audit, rejections, authenticator } = world.context;
  const reached: (string | symbol)[] = [];
  const allowed: Record<string | symbol, unknown> = { access, audit, rejections, authenticator };
  const context = new Proxy(world.context, {
    get(all, name) {
      if (!(name in allowed)) reached.push(name);
      return allowed[name] ?? Reflect.get(all, name);
    },
  });
  const routes = brokerRoutes(context, SERVED_APIS).filter(
    ({ api }) => ![...OPEN, ...SUBSCRIBED].includes(api.name),
  );
  reached.length = 0;
  for (const { api, handler } of routes)
    await expect(async () => handler(sampleOf(api.request), CLIENT), api.name).rejects.toThrow(
      'requires authentication',
    );
  expect(reached).toEqual([]);
});

test('no client can add __consumer_offsets to a transaction', async () => {
  resetWorld();
  const route = brokerRoutes(world.context, SERVED_APIS).find(({ api }) => api.name === 'AddPartitionsToTxn');
  const request = {
    transactions: [],
    v3AndBelowTransactionalId: NAME,
    v3AndBelowProducerId: 1,
    v3AndBelowProducerEpoch: 0,
    v3AndBelowTopics: ['t', '__consumer_offsets'].map((name) => ({ name, partitions: [0] })),
  };
  const from = { ...CLIENT, apiVersion: 3, caller: { ...CLIENT.caller, encoding: 'kafka' as const } };
  expect(await route?.handler(request, from)).toMatchObject({
    resultsByTopicV3AndBelow: [ERROR_CODE.OPERATION_NOT_ATTEMPTED, ERROR_CODE.TOPIC_AUTHORIZATION_FAILED].map(
      (partitionErrorCode) => ({ resultsByPartition: [{ partitionErrorCode }] }),
    ),
  });
});

test('handlers check no permission that their API does not declare', () => {
  const direct = sources().filter(
    ({ path, lines }) =>
      path.includes('/handlers/') && lines.some((line) => /\.(may|authorizerFor)\(/.test(line)),
  );
  expect(direct.map(({ path }) => path)).toEqual([]);
  expect(() => deferredPermission(ProxyConnection, 'describe', world.context, CLIENT)).toThrow(
    'does not declare',
  );
});
