/** An application keeps its semantics until the option changes them. The long tests in released/ run the old releases. */

import { expect, test } from 'vitest';
import { lastSemanticsOf } from '../../../src/streams/admin/streams-semantics.ts';
import * as library from '../../../src/streams/index.ts';
import { examplesIn, RESULTS } from '../released/examples.ts';

/** Commits as each release writes them. */
const COMMITS = {
  early: 'streams/1 owner k2:9x:4',
  unmarked: 'streams/1 owner k2:9x:4 >k2=7a @n5,5,5,9,0',
  migrated: 'streams/1 owner k2:9x:4 >k2=7a @m5,5,5,9,0',
  marked: 'streams/1 owner k2:9x:4 >k2=7a ~1 @m5,5,5,9,0',
  foreign: '',
};

test.each<[(keyof typeof COMMITS)[], 1 | 2 | undefined]>([
  [[], undefined],
  [['foreign'], undefined],
  [['early', 'foreign'], 1],
  [['unmarked'], 2],
  [['migrated'], 2],
  [['early', 'migrated'], 2],
  [['early', 'marked'], 1],
  [['migrated', 'marked'], 1],
])('the commits %j mean semantics %s', (names, semantics) => {
  expect(lastSemanticsOf(names.map((name) => COMMITS[name]))).toBe(semantics);
});

async function deployments() {
  const t = await examplesIn();
  const launch = (options: Partial<library.StreamsOptions> = {}) =>
    t.launch((app) => t.define(app, library), options);
  const start = async (options?: Partial<library.StreamsOptions>) => {
    const instance = launch(options);
    await instance.reaches(() => instance.app.metrics().state === 'running');
    return instance;
  };
  /** Runs an instance without the option, and returns the semantics that it had. */
  const kept = async () => {
    const { stop, warnings } = await start();
    await stop();
    return warnings.some(({ message }) => /keeps semantics 1/.test(message)) ? 1 : 2;
  };
  return { ...t, launch, start, kept };
}

test.each([
  [undefined, 2],
  [1, 1],
] as const)(
  'created with the option %s, an application keeps semantics %i without it',
  async (semantics, kept) => {
    const t = await deployments();
    const first = await t.start({ semantics });
    await t.click(10);
    await first.stop();
    await t.start({ acceptChanges: ['hourly'] });
    await t.click(1);
    await t.sendTheRest();
    expect(await t.results()).toEqual(RESULTS[kept]);
  },
);

test('semantics 1 outlasts moved offsets and a reset, and so does the change to semantics 2', async () => {
  const t = await deployments();
  await (await t.start({ semantics: 1 })).stop();
  const offsets = await t.run(t.admin.fetchOffsets('app'));
  await t.run(
    t.admin.alterOffsets(
      'app',
      offsets.map(({ topic, partition }) => ({ topic, partition, offset: 0 })),
    ),
  );
  expect(await t.kept()).toBe(1);
  await t.run(t.admin.resetStreamsGroup('app'));
  expect(await t.kept()).toBe(1);
  await (await t.start({ semantics: 2 })).stop();
  expect(await t.kept()).toBe(2);
  await t.run(t.admin.resetStreamsGroup('app'));
  expect(await t.kept()).toBe(2);
});

test('a change of semantics is rejected while an instance runs, and while windows would get a second row', async () => {
  const t = await deployments();
  const rejection = () => t.launch({ semantics: 2 }).failure();
  const duplicates = {
    code: 'INCOMPATIBLE_CHANGE',
    message: expect.stringMatching(/two rows.*acceptChanges: \["hourly"\]/),
  };
  const first = await t.start({ semantics: 1 });
  await t.click(11);
  expect(await rejection()).toMatchObject({ message: expect.stringMatching(/other semantics. Stop all/) });
  await first.stop();
  expect(await rejection()).toMatchObject(duplicates);
  await t.run(t.admin.resetStreamsGroup('app'));
  expect(await rejection()).toMatchObject(duplicates);

  await t.run(t.admin.deleteTopics(['hourly']));
  await t.run(t.admin.createTopic({ name: 'hourly', partitions: 3 }));
  await t.start({ semantics: 2 });
  await t.sendTheRest();
  // The topic has records again, which must not keep a second instance out.
  await t.start({ semantics: 2 });
  expect(await t.results()).toEqual(RESULTS[2]);
});

test('acceptChanges permits a change of semantics that moves windows', async () => {
  const t = await deployments();
  const first = await t.start({ semantics: 1 });
  await t.click(10);
  await first.stop();
  await t.start({ semantics: 2, acceptChanges: ['hourly'] });
  await t.click(1);
  expect((await t.results()).clicks).toBe(170);
});

test('an event time far in the future is rejected with semantics 1 only if the limit is set', async () => {
  const t = await examplesIn();
  const define = (app: library.StreamsApp) =>
    app.stream('orders', { timestamp: () => Date.UTC(2100, 0) }).toTable('latest');
  await t.send(['a'], 1, 'orders');
  await t.launch(define, { semantics: 1 }).processed(1);
  for (const options of [{ semantics: 1, timestampAheadMsMax: 3_600_000 }, { semantics: 2 }] as const) {
    const instance = t.launch(define, { ...options, applicationId: `app-${options.semantics}` });
    expect(await instance.failure()).toMatchObject({ message: expect.stringMatching(/timestampAheadMsMax/) });
  }
});

test.each([
  ['early', 1],
  ['unmarked', 2],
] as const)(
  'offsets that were committed as %s and then reset still mean semantics %i',
  async (name, semantics) => {
    const t = await deployments();
    const [{ name: topic }] = await t.run(t.admin.listTopics());
    await t.run(t.admin.alterOffsets('app', [{ topic, partition: 0, offset: 0, metadata: COMMITS[name] }]));
    for (const to of ['latest', 'earliest'] as const) await t.run(t.admin.resetOffsets('app', { to }));
    expect(await t.kept()).toBe(semantics);
  },
);
