/** The rules by which the controller accepts objects and configs, and by which the sweeper deletes objects. */

import { expect, test, vi } from 'vitest';
import { SimWorld } from '../../../../chaos/sim/world.ts';
import { Draft } from '../../../../src/core/cluster/controller/draft.ts';
import {
  alterRemoteLog,
  checkTieringConfigs,
  dropRemoteLogsIfDisabled,
} from '../../../../src/core/cluster/controller/partitions/remote-logs.ts';
import { configRecord } from '../../../../src/core/cluster/controller/topics/topic-configs.ts';
import type { MetadataImage, TopicImage } from '../../../../src/core/cluster/metadata/image.ts';
import { errorDefinition } from '../../../../src/core/protocol/errors/errors.ts';
import type { AlterRemoteLogRequest } from '../../../../src/core/protocol/messages/alter-remote-log.ts';
import { limits } from '../../../../src/core/server/config/limits-config.ts';
import { TieringContext, type TieringHost } from '../../../../src/core/storage/tiering/context.ts';
import { nameOf, prefixOf } from '../../../../src/core/storage/tiering/object-names.ts';
import { RemoteReader } from '../../../../src/core/storage/tiering/read/remote-reader.ts';
import { RemoteLog } from '../../../../src/core/storage/tiering/remote-log.ts';
import { Sweeper } from '../../../../src/core/storage/tiering/sweeper.ts';
import { EMPTY_IMAGE } from '../../../../src/node/metadata.ts';
import { MemoryObjectStore } from '../object-store/memory-store.ts';

const topicId = 'A'.repeat(22);
const enable = { type: 'Config', topicId, name: 'remote.storage.enable', value: 'true' } as const;
const CREATED = EMPTY_IMAGE.apply(
  [
    { type: 'Topic', name: 't', topicId },
    {
      type: 'Partition',
      topicId,
      partition: 0,
      replicas: [1],
      isr: [1],
      elr: [],
      leader: 1,
      leaderEpoch: 3,
      partitionEpoch: 0,
      reassignment: null,
    },
    enable,
  ],
  10,
);
const segment = (baseOffset: number, beginIndex: number, random = 'a') => ({
  level: 0,
  id: `${beginIndex}-${random.repeat(12)}`,
  baseOffset,
  endOffset: baseOffset + 5,
  sizeBytes: 1,
  objectBytes: 1,
  maxTimestamp: 0,
  writtenMs: 0,
});
const FIRST: AlterRemoteLogRequest = {
  topicId,
  partition: 0,
  leaderEpoch: 3,
  version: 0,
  upload: { storeId: 's', beginIndex: 10 },
  startOffset: 1,
  endOffset: 5,
  lastEpoch: 3,
  entries: [segment(0, 10)],
};
const UPLOADED = alterRemoteLog(CREATED, FIRST).draft.image;
const SECOND = {
  ...FIRST,
  version: 1,
  upload: { storeId: 's', beginIndex: 11 },
  endOffset: 10,
  entries: [segment(0, 10), segment(5, 11)],
};
const outcome = (image: MetadataImage, request: AlterRemoteLogRequest) =>
  errorDefinition(alterRemoteLog(image, request).reply(0).errorCode).name;

function setUp(host: Partial<TieringHost> = {}) {
  const world = new SimWorld({ seed: 1 });
  const { platform } = world.node('n1');
  const store = new MemoryObjectStore();
  const context = new TieringContext({
    ...platform,
    nodeId: 1,
    limits: limits.parse({}),
    remote: { store, reader: new RemoteReader({ ...platform, store }) },
    image: () => UPLOADED,
    clusterId: () => 'c',
    relocatedTo: () => undefined,
    alterRemoteLog: () => Promise.reject(new Error('no controller')),
    ...host,
  });
  return { world, store, context, remote: new RemoteLog(context, topicId, 0) };
}

test.each<[string, string, Partial<AlterRemoteLogRequest>]>([
  ['the next segment', 'NONE', {}],
  ['a deposed leader', 'FENCED_LEADER_EPOCH', { leaderEpoch: 2 }],
  ['a stale version', 'INVALID_UPDATE_VERSION', { version: 0 }],
  ['an upload that may have been swept', 'INVALID_UPDATE_VERSION', { upload: FIRST.upload }],
  ['another store', 'INVALID_UPDATE_VERSION', { upload: { storeId: 'other', beginIndex: 11 } }],
  ['a gap', 'INVALID_REQUEST', { endOffset: 11, entries: [segment(0, 10), segment(6, 11)] }],
  ['a lower start', 'INVALID_REQUEST', { startOffset: 0 }],
  ['a lower end', 'INVALID_REQUEST', { endOffset: 1, entries: [] }],
  ['an unknown partition', 'UNKNOWN_TOPIC_OR_PARTITION', { partition: 1 }],
])('%s gets %s', (_, error, fields) => {
  expect(outcome(UPLOADED, { ...SECOND, ...fields })).toBe(error);
});

test('an upload from before tiering was disabled is rejected after it is enabled again', () => {
  const draft = new Draft(CREATED);
  draft.push({ ...enable, value: 'false' });
  dropRemoteLogsIfDisabled(draft, CREATED.topics.get(topicId) as TopicImage);
  expect(outcome(draft.image.apply([enable], 12), { ...FIRST, version: 1 })).toBe('INVALID_UPDATE_VERSION');
});

test('a sweep spares every object that is committed or still can be, however old its image is', async () => {
  let latest = UPLOADED;
  const { store, context } = setUp({ image: () => latest });
  const names = [...SECOND.entries, segment(0, 10, 'b')].map((each) =>
    nameOf(prefixOf('c', topicId, 0), each),
  );
  for (const name of names) await store.put(name, new Uint8Array(1));
  const keptBy = (image: MetadataImage) =>
    new Sweeper(context).sweepAll(image).then(() => [...store.objects.keys()]);
  expect(await keptBy(EMPTY_IMAGE.at(9))).toEqual(names);
  expect(await keptBy(CREATED)).toEqual(names);
  expect(await keptBy(UPLOADED)).toEqual(names.slice(0, 2));
  latest = UPLOADED.apply([{ type: 'RemoveTopic', topicId }], 12);
  expect(await keptBy(latest)).toEqual([]);
});

test('a sweep that would delete a live object exits the node, whereas an outage is retried', async () => {
  // No committed image can precede UPLOADED and have a higher fence.
  const impossible = alterRemoteLog(CREATED.at(20), { ...FIRST, entries: [segment(0, 10, 'b')] }).draft.image;
  const images = [impossible];
  const crash = vi.fn<TieringHost['crash']>();
  const { world, store, context } = setUp({ crash, image: () => images.pop() ?? UPLOADED });
  const name = nameOf(prefixOf('c', topicId, 0), segment(0, 10));
  await store.put(name, new Uint8Array(1));
  context.failed('sweep', {}, new Error('the store is down'));
  expect(crash).not.toHaveBeenCalled();
  void new Sweeper(context).run(() => true);
  await world.runUntil(() => crash.mock.calls.length > 0, context.host.limits.retentionCheckMs + 1000);
  expect(crash.mock.calls[0]?.[0].message).toContain('the sweeper deletes no live object');
  expect([...store.objects.keys()]).toEqual([name]);
});

test('a commit whose response is lost succeeds, and is not repeated', async () => {
  let image = UPLOADED;
  const { world, remote } = setUp({
    image: () => image,
    alterRemoteLog: async (request) => {
      image = alterRemoteLog(image, request).draft.image;
      throw new Error('timed out');
    },
  });
  await world.settle(remote.trim(3, 3, false));
  expect(remote.state).toMatchObject({ version: 2, startOffset: 3 });
});

test('errors name a missing controller and a missing store', async () => {
  const { world, remote } = setUp({ remote: undefined });
  await expect(world.settle(remote.trim(3, 3, false))).rejects.toThrow('not committed: no controller');
  await expect(remote.read(1, 1, 5)).rejects.toThrow('set tieredStorage.url');
});

const check = (configs: string, hasObjectStore = true) => {
  const changes = configs
    .split(' ')
    .map((each) => each.split('='))
    .map(([name = '', value = '']) => ({ name, value }));
  checkTieringConfigs(CREATED, { hasObjectStore }, changes);
};

test.each([
  ['cleanup.policy=compact,delete', 'a compacted topic'],
  ['retention.ms=5 local.retention.ms=6', 'must not exceed retention.ms'],
  ['retention.bytes=5 local.retention.bytes=-1', 'must not exceed retention.bytes'],
  ['remote.log.copy.disable=true local.retention.ms=5', 'must be -2 or equal'],
])('%s is rejected only together with tiered storage', (configs, message) => {
  expect(() => check(`remote.storage.enable=true ${configs}`)).toThrow(message);
  expect(() => check(configs)).not.toThrow();
});

test('tiered storage requires a store and feature level 13', () => {
  expect(() => check('remote.storage.enable=true', false)).toThrow('tieredStorage.url');
  expect(() => configRecord(CREATED, topicId, enable)).toThrow('feature level 13');
});
