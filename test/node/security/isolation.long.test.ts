/**
 * A user with key-scoped ACLs learns no key, value or header of another user, from any API, port or route. The lists of
 * APIs, routes and ports are those of the nodes. `SEED=7` draws other requests.
 */
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import type { AnyApi } from '../../../src/core/protocol/api.ts';
import { COMPRESSION, loadCompressor } from '../../../src/core/protocol/codecs/compression.ts';
import { RecordBatchBuilder } from '../../../src/core/protocol/records/record-batch-builder.ts';
import { AccessControl } from '../../../src/core/server/apis/auth/access-control.ts';
import { OPERATIONS } from '../../../src/http/operations.ts';
import { ListShareKeys } from '../../../src/queues/protocol/messages/list-share-keys.ts';
import { ShareFetch } from '../../../src/queues/protocol/messages/share-fetch.ts';
import { ShareGroupHeartbeat } from '../../../src/queues/protocol/messages/share-group-heartbeat.ts';
import { APIS, aimedRequest, carriesBytes } from '../../core/security/isolation/api-requests.ts';
import { Prober, pathOf } from '../../core/security/isolation/prober.ts';
import { Transcript } from '../../core/security/isolation/transcript.ts';
import {
  type Aim,
  CANARY,
  FEW_FILTERS,
  GUESSED,
  OTHER_TOPICS,
  OWN,
  SHARED_TOPICS,
  TOPICS,
  USERS,
  World,
} from '../../core/security/isolation/world.ts';
import { EXISTING } from '../../fuzz/harness/target.ts';
import { originOf, tokenOf } from '../../http/support.ts';

/** The APIs whose responses have bytes that never come from a topic. Any other such API must be shown to return records. */
const WITHOUT_RECORDS = [
  'CreateConsoleSession',
  'CreateDelegationToken',
  'DescribeDelegationToken',
  'DescribeGroups',
  'DescribeUser',
  'JoinGroup',
  'ReadBackupMetadata',
  'ReadStandbyCut',
  'SaslAuthenticate',
  'SyncGroup',
  'TakeStandbyCut',
];

const READING_APIS = APIS.filter(
  ({ name, response }) => name === 'Subscribe' || (carriesBytes(response) && !WITHOUT_RECORDS.includes(name)),
);
const KEY_SCOPED_APIS = READING_APIS.filter(
  ({ access }) => access !== 'everybody' && access.some((rule) => rule.orByKey),
);
const READING_OPERATIONS = OPERATIONS.filter(
  ({ method, path }) => method === 'GET' && path.includes('{topic}'),
);

const withOperations = (apis: readonly AnyApi[]) =>
  [...apis.map(({ name }) => name), ...READING_OPERATIONS.map(({ id }) => id)].sort();

let world: World;
const proberOf = async (user: string) => new Prober(world, user, await tokenOf(user));

async function read(prober: Prober, apis: readonly AnyApi[], aims: readonly Aim[]): Promise<void> {
  for (const api of apis) await prober.aimApi(api, aims);
  for (const operation of READING_OPERATIONS) await prober.probeOperation(operation, aims);
}

/** A share group returns records only to its members. */
async function joinShareGroup(prober: Prober): Promise<void> {
  const [aim] = prober.aims();
  await prober.callEveryNode(ShareGroupHeartbeat, aimedRequest(ShareGroupHeartbeat, aim as Aim));
}

beforeAll(async () => {
  world = await World.start();
});
afterEach(() => void vi.restoreAllMocks());
afterAll(() => world?.stop());

describe.each(USERS)('%s', (user) => {
  test('reads its own records and no others, from history and live', async () => {
    await world.writeMixed(OWN, 'none');
    using prober = await proberOf(user);
    await joinShareGroup(prober);
    const aims = user === 'eve' ? prober.aims(SHARED_TOPICS) : prober.aims(SHARED_TOPICS, FEW_FILTERS);
    await read(prober, READING_APIS, [...aims, ...prober.aims(OTHER_TOPICS, FEW_FILTERS)]);
    for (const compression of ['none', 'gzip'] as const) await prober.receiveLive(compression);
    expect(prober.transcript.sourcesOf(CANARY)).toEqual([]);
    expect(prober.transcript.sourcesOf(OWN)).toEqual(withOperations(KEY_SCOPED_APIS));
  });

  test('learns nothing from any other API, route or error', async () => {
    using prober = await proberOf(user);
    for (const api of APIS) await prober.probeApi(api);
    const others = OPERATIONS.filter((operation) => !READING_OPERATIONS.includes(operation));
    for (const operation of others)
      await prober.probeOperation(operation, prober.aims([EXISTING.topic], FEW_FILTERS));
    await prober.probeRoutes();
    expect(prober.transcript.sourcesOf(CANARY)).toEqual([]);
    const permitted = user === 'mallory' ? ['GET /metrics', 'GET /subjects', 'GET /schemas/ids/:id'] : [];
    expect([...prober.served]).toEqual(
      expect.arrayContaining([...others.map(({ id }) => id), 'GET /healthz', ...permitted]),
    );
  });

  test("cannot tell whether another user's key exists", async () => {
    using prober = await proberOf(user);
    const { url } = world.cluster.node(1);
    const responsesFor = async (key: string) => {
      const responses: unknown[] = [];
      const aim = prober.aims()[0] as Aim;
      for (const filter of [{ keys: [key] }, { keys: [`${user}/none`, key] }, { prefixes: [key] }]) {
        for (const api of KEY_SCOPED_APIS)
          responses.push(await prober.call(api, aimedRequest(api, { ...aim, ...filter }), url));
        for (const operation of READING_OPERATIONS) {
          const address = originOf(world.cluster) + pathOf(operation, { ...aim, ...filter });
          responses.push(await prober.http({ source: operation.id, method: 'GET', url: address }));
        }
      }
      return JSON.stringify(responses, undefined, 1).replaceAll(key, 'KEY');
    };
    expect(await responsesFor(GUESSED.existing)).toBe(await responsesFor(GUESSED.missing));
  });
});

describe('the same requests reveal the canary', () => {
  test('on every path that filters by key, if the key scope is ignored', async () => {
    using prober = await proberOf('eve');
    vi.spyOn(AccessControl.prototype, 'keyScope').mockReturnValue(undefined);
    await read(prober, KEY_SCOPED_APIS, prober.aims([EXISTING.topic], FEW_FILTERS));
    await expect.poll(() => prober.transcript.sourcesOf(CANARY)).toEqual(withOperations(KEY_SCOPED_APIS));
  });

  test('on every path that returns records, if the user may read everything', async () => {
    using prober = await proberOf('backend');
    await joinShareGroup(prober);
    await read(prober, READING_APIS, prober.aims(TOPICS, FEW_FILTERS));
    // A share partition has no records until its state is initialized.
    const revealing = async () => {
      for (const api of [ShareFetch, ListShareKeys])
        await prober.aimApi(api, prober.aims([EXISTING.topic], 1));
      return prober.transcript.sourcesOf(CANARY);
    };
    await expect.poll(revealing).toEqual(withOperations(READING_APIS));
  });
});

test('the search finds a canary that is compressed or encoded', async () => {
  const transcript = new Transcript();
  // The repetitions before the canary keep it from appearing as one literal in the compressed bytes.
  const value = Buffer.from(`${CANARY.slice(0, 12).repeat(50)}-${CANARY}`);
  for (const [name, compression] of Object.entries(COMPRESSION)) {
    await loadCompressor(compression);
    const builder = new RecordBatchBuilder({ sizeBytesMax: 1000, compression });
    builder.tryAppend({ timestamp: 0, key: null, value });
    transcript.add(name, Buffer.concat([Buffer.from('before'), builder.build(), Buffer.from('after')]));
  }
  for (const skipped of [0, 1, 2])
    transcript.add(`base64 ${skipped}`, Buffer.from(value.subarray(skipped).toString('base64')));
  transcript.add('hex', Buffer.from(value.toString('hex')));
  transcript.add('part', value.subarray(0, -8));
  expect(transcript.sourcesOf(CANARY)).toEqual(
    [...Object.keys(COMPRESSION), 'base64 0', 'base64 1', 'base64 2', 'hex'].sort(),
  );
});
