import { expect, test, vi } from 'vitest';
import { declaredOf } from '../../src/app/apply/declared.ts';
import type { AppModel } from '../../src/app/model.ts';
import type { GroupLag, OdradekClient, QueueDescription, TopicDescription } from '../../src/client/index.ts';
import { sinkOf, sourceOf } from '../../src/connectors/runtime/list/describe.ts';
import type { SourceStatus } from '../../src/connectors/runtime/status.ts';
import { nodesOf } from '../../src/console/applications/nodes.ts';
import { observe } from '../../src/console/applications/observe.ts';
import type { Observed } from '../../src/console/applications/status.ts';
import { KafkaError } from '../../src/core/protocol/errors/errors.ts';
import { appOf, NIGHTLY, queue, SHOP, topic, view } from '../app/apply/models.ts';
import { STALE, statusOf } from '../connectors/runtime/support.ts';

const partsOf = (model: AppModel) => declaredOf(model, 'User:shop', undefined).parts.map(({ part }) => part);
const PARTS = partsOf(SHOP);

const led = (leader: number | null) => ({ partitions: [{ leader }] }) as unknown as TopicDescription;
const topics = (more = {}) => ({
  topics: new Map(Object.entries({ orders: led(1), customers: led(1), spending: led(1), ...more })),
});
const QUEUE = {
  name: 'invoices',
  waiting: 3,
  running: 2,
  workers: 1,
  dead: 0,
  schedules: 1,
  uncounted: [],
  problems: [],
};
const queues = (more: Partial<QueueDescription> = {}) => ({
  queues: new Map([['invoices', { ...QUEUE, ...more } as QueueDescription]]),
});
const groups = (more = {}) => ({
  groups: new Map([
    ['shop.spending.view', { members: [{}], partitions: [], totalLag: 7, ...more } as unknown as GroupLag],
  ]),
});
const connectors = (status: Partial<SourceStatus> = {}, processes = 1) => ({
  connectors: [sourceOf('shop', statusOf(status), Date.now()), sinkOf('shop.report.sink', processes, [], 5)],
});
const deadLetters = (hasRecords: boolean) => ({ deadLetters: new Map([['shop.dead-letters', hasRecords]]) });
const HEALTHY: Observed = { ...topics(), ...queues(), ...groups(), ...connectors(), ...deadLetters(false) };

const boxesOf = (changes: Partial<Observed>, parts = PARTS) =>
  nodesOf(parts, { ...HEALTHY, ...changes }).map(
    ({ id, findings: [{ level, label }] }) => `${id} ${level}: ${label}`,
  );

test('a healthy application shows the lag, inputs and page of each part', () => {
  expect(
    nodesOf(PARTS, HEALTHY).map(({ id, inputs, link, findings }) => [
      id,
      `${inputs}`,
      findings[0].label,
      link,
    ]),
  ).toEqual([
    ['table:customers', '', 'lag 4.1 kB', '#/topics/customers'],
    ['outbox:outbox', '', 'running', '#/connectors?q=shop'],
    ['topic:orders', 'outbox:outbox', '1 partition', '#/topics/orders'],
    ['queue:invoices', 'outbox:outbox,schedule:nightly', '3 waiting', '#/queues/invoices'],
    ['worker:invoices', 'queue:invoices', '1 worker, 2 running', '#/queues/invoices'],
    ['schedule:nightly', '', 'scheduled', '#/queues/invoices/schedules'],
    ['view:spending', 'topic:orders', 'lag 7', '#/topics/spending'],
    ['sink:report', 'view:spending', 'lag 5', '#/groups/shop.report.sink'],
    ['pages', 'table:customers,queue:invoices,view:spending', 'may read 3 parts', undefined],
  ]);
});

test.each<[string, Partial<Observed>]>([
  [
    'queue:invoices warning: 3 waiting, no worker; worker:invoices warning: no worker',
    queues({ workers: 0 }),
  ],
  ['worker:invoices unknown: not counted', queues({ workers: 0, uncounted: ['workers'] })],
  ['queue:invoices warning: 2 dead letters', queues({ dead: 2 })],
  ['queue:invoices warning: paused', queues({ paused: true })],
  ['schedule:nightly bad: missing schedule', queues({ schedules: 0 })],
  ['view:spending warning: stopped, lag 7', groups({ members: [] })],
  ['view:spending unknown: lag unknown', groups({ partitions: [{ lag: null, endOffset: 9 }] })],
  ['view:spending unknown: not checked', { groups: new Map() }],
  ['view:spending bad: missing topic', topics({ spending: new KafkaError('UNKNOWN_TOPIC_OR_PARTITION') })],
  ['topic:orders unknown: no permission', topics({ orders: new KafkaError('TOPIC_AUTHORIZATION_FAILED') })],
  ['topic:orders unknown: unavailable', topics({ orders: new KafkaError('REQUEST_TIMED_OUT') })],
  ['topic:orders bad: 1 partition offline', topics({ orders: led(null) })],
  ['sink:report warning: stopped', connectors({}, 0)],
  ['table:customers bad: down; outbox:outbox bad: down', connectors({ atMs: 0 })],
  [
    'table:customers warning: unreadable',
    connectors({
      stale: [
        { ...STALE, cause: 'other' },
        { ...STALE, topic: 'customers' },
      ],
    }),
  ],
  ['outbox:outbox warning: dead letters', deadLetters(true)],
])('a problem changes only the parts that it affects: %s', (expected, changes) => {
  const healthy = boxesOf({});
  expect(
    boxesOf(changes)
      .filter((box) => !healthy.includes(box))
      .join('; '),
  ).toBe(expected);
});

test('a queue with too few schedules marks each of them', () => {
  const parts = partsOf({ ...SHOP, schedules: [NIGHTLY, { ...NIGHTLY, name: 'weekly' }] });
  expect(boxesOf({}, parts).filter((box) => box.endsWith('may be missing'))).toHaveLength(2);
});

test('a retired part that has stopped is no problem', () => {
  const parts = PARTS.map((part) => ({ ...part, retired: true as const }));
  expect(boxesOf(groups({ members: [] }), parts)).toContain('view:spending unknown: retired');
});

test('200 parts cost two listings and one call per view, ten at a time and for at most 20 s', async () => {
  const names = Array.from({ length: 50 }, (_, at) => `${at}`);
  const model = appOf('big', {
    topics: names.map((n) => topic(`t${n}`)),
    queues: names.map((n) => queue(`q${n}`)),
    views: names.map((n) => view('big', `v${n}`, `t${n}`)),
  });
  let [nowMs, callMs, pending, pendingMax] = [0, 0, 0, 0];
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  const admin = {
    describeTopics: vi.fn(async () => [...model.topics, ...model.views]),
    describeQueues: vi.fn(async () => model.queues),
    describeGroupLag: vi.fn(async () => {
      pendingMax = Math.max(pendingMax, ++pending);
      await Promise.resolve();
      pending--;
      nowMs += callMs;
    }),
  };
  const poll = () => observe({ admin: () => admin } as unknown as OdradekClient, 'big', partsOf(model));
  await poll();
  expect(Object.values(admin).map(({ mock }) => mock.calls.length)).toEqual([1, 1, 50]);
  expect(pendingMax).toBe(10);
  callMs = 1_000;
  expect((await poll()).groups.size).toBe(20);
});
