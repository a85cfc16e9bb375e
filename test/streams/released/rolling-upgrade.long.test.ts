/** Runs instances of earlier releases, taken from the git history, before and beside current ones. */

import { spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { buildSync } from 'esbuild';
import { describe, expect, test } from 'vitest';
import * as currentClient from '../../../src/client/index.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import * as currentStreams from '../../../src/streams/index.ts';
import { setUp } from '../runtime/support.ts';
import { examplesIn, RESULTS } from './examples.ts';
import { CASES, resultOf } from './operators.ts';

const KEYS = [...'abcdefghijkl'];

type Release = typeof currentStreams & Pick<typeof currentClient, 'OdradekClient'>;

const current: Release = { ...currentClient, ...currentStreams };
/** The last release without watermarks, and the first one with them. */
const older = (await importRelease('3e067593')) as Release;
const previous = (await importRelease('b49bbf1d')) as Release;

/** Returns undefined if the commit is not available, as in a shallow clone. */
async function importRelease(commit: string): Promise<Release | undefined> {
  const archive = spawnSync('git', ['archive', commit, 'src'], { maxBuffer: 2 ** 30 });
  if (archive.status !== 0) return undefined;
  const directory = resolve(`node_modules/.cache/odradek/release-${commit}`);
  mkdirSync(directory, { recursive: true });
  expect(spawnSync('tar', ['-x', '-C', directory], { input: archive.stdout }).status).toBe(0);
  const contents = "export * from './src/client/index.ts'; export * from './src/streams/index.ts';";
  const outfile = `${directory}/release.mjs`;
  buildSync({
    stdin: { contents, resolveDir: directory },
    outfile,
    bundle: true,
    format: 'esm',
    platform: 'node',
    target: 'node26',
    packages: 'external',
  });
  return await import(outfile);
}

function appOf(
  t: Awaited<ReturnType<typeof setUp>>,
  name: string,
  { OdradekClient, streams }: Release,
  options = {},
  client = {},
) {
  const { network, clock, timers, random } = t.world.node(name).platform;
  const runtime = { dialer: network, clock, timers, random, logger: silentLogger };
  return streams(new OdradekClient({ bootstrap: t.cluster.bootstrap, ...client }, runtime), {
    applicationId: 'app',
    ...options,
  });
}

test.runIf(older)(
  'with semantics 2, a watermark that the older release has stored for the year 2100 is discarded',
  async () => {
    const t = await setUp({ in: 1, out: 1 });
    const now = Math.floor(t.world.node('test').platform.clock.wallMs());
    for (const [i, release] of [older, current].entries()) {
      const app = appOf(t, `instance-${i}`, release, release === current ? { semantics: 2 } : {});
      app
        .stream('in', { value: release.json<number>(), timestamp: (ms) => ms })
        .groupByKey()
        .window(release.tumbling({ seconds: 1 }))
        .aggregate('counts', release.count())
        .final()
        .map(({ value }) => value)
        .to('out');
      const ended = app.run();
      for (const ms of release === older ? [Date.UTC(2100, 0)] : [now, now, now + 1000])
        await t.send(['a'], ms);
      await t.wait(3_000);
      await t.run(app.close().then(() => ended));
    }
    expect(await t.table()).toEqual({ [`a@${now - (now % 1000)}/${now - (now % 1000) + 1000}`]: 2 });
  },
);

test.runIf(older)('instances are upgraded one by one, and then replay a backlog without loss', async () => {
  const t = await setUp({ in: 3, rows: 3, out: 1, copies: 1 });
  const start = Math.floor(t.world.node('test').platform.clock.wallMs() / 10_000) * 10_000 - 7_200_000;
  const apps: currentStreams.StreamsApp[] = [];
  const launch = (release: Release) => {
    const { json, tumbling, sum } = release;
    const app = appOf(t, `instance-${apps.length}`, release);
    const regrouped = app
      .stream('in', { value: json<number>(), timestamp: (second) => start + 1000 * second })
      .join('weighted', app.table('rows', { value: json<number>() }), (_, weight) => weight)
      .keyBy((_, key) => KEYS.indexOf(key ?? '') % 4)
      .repartition('groups');
    regrouped.to('copies');
    regrouped
      .groupByKey()
      .window(tumbling({ seconds: 10, grace: { seconds: 10 } }))
      .aggregate('sums', sum(Number))
      .final()
      .map(({ value }) => value)
      .to('out');
    apps.push(app);
    const ended = app.run();
    return () => t.run(app.close().then(() => ended));
  };
  let second = 0;
  const write = async (seconds: number, pauseMs = 1000) => {
    for (const end = second + seconds; second < end; second++) {
      await t.send(KEYS, second);
      await t.wait(pauseMs);
    }
  };
  const closedWindows = async () => (await t.read()).length / 4;

  // The rows are newer than the events, which the older release joins all the same.
  await t.send(KEYS, 2, 'rows');
  const stops = [launch(older), launch(older)];
  await t.wait(10_000);
  await write(25);
  for (const [i, stop] of stops.entries()) {
    await stop();
    stops[i] = launch(current);
    await write(40);
    expect(await closedWindows()).toBe(Math.floor(second / 10) - 1);
  }
  for (const stop of stops) await stop();
  await write(206, 0);
  launch(current);
  await t.wait(15_000);
  expect((await t.read()).map(({ value }) => value)).toEqual(Array.from({ length: 4 * 30 }, () => '60'));
  expect((await t.read('copies')).map(({ value }) => value)).toEqual(
    Array.from({ length: 12 * 311 }, () => '2'),
  );
  for (const app of apps) expect(app.metrics().recordsLate).toBe(0);
});

describe.runIf(older && previous)('an unchanged program', () => {
  const releases = { '3e067593': older, b49bbf1d: previous, current };
  type Name = keyof typeof releases;

  async function deployments() {
    const t = await examplesIn();
    let instances = 0;
    const launch = async (name: Name) => {
      const app = appOf(t, `instance-${instances++}`, releases[name]);
      t.define(app, releases[name]);
      const ended = app.run();
      await t.wait(8_000);
      return () => t.run(app.close().then(() => ended));
    };
    return { ...t, launch };
  }

  test.each<[Name, Name, 1 | 2]>([
    ['3e067593', '3e067593', 1],
    ['3e067593', 'current', 1],
    ['b49bbf1d', 'b49bbf1d', 2],
    ['b49bbf1d', 'current', 2],
  ])('created by %s and rolled over to %s has the results of semantics %i', async (from, to, semantics) => {
    const t = await deployments();
    const stops = [await t.launch(from), await t.launch(from)];
    await t.click(6);
    for (const [i, stop] of stops.entries()) {
      await stop();
      await t.launch(to);
      await t.click(2 + i);
    }
    await t.sendTheRest();
    expect(await t.results()).toEqual(RESULTS[semantics]);
  });

  test('that b49bbf1d has already changed does not change again', async () => {
    const outcomes = [];
    for (const last of ['b49bbf1d', 'current'] as const) {
      const t = await deployments();
      for (const [name, clicks] of [
        ['3e067593', 10],
        ['b49bbf1d', 1],
      ] as const) {
        const stop = await t.launch(name);
        await t.click(clicks);
        await stop();
      }
      expect((await t.results()).clicks).toBe(170);
      await t.launch(last);
      await t.click(1);
      await t.sendTheRest();
      outcomes.push(await t.results());
    }
    expect(outcomes[0]).toMatchObject({ clicks: 180, names: ['Ada', 'Bob, mistyped'] });
    expect(outcomes[1]).toEqual(outcomes[0]);
  });

  test('keeps semantics 1 if it is reset between its last run on 3e067593 and the upgrade', async () => {
    const t = await deployments();
    const stop = await t.launch('3e067593');
    await t.click(6);
    await stop();
    await t.run(t.admin.resetStreamsGroup('app'));
    await t.launch('current');
    await t.click(5);
    await t.sendTheRest();
    expect(await t.results()).toEqual(RESULTS[1]);
  });
});

test.runIf(older && previous).each(Object.entries(CASES))('%s has the result of each release', (_, each) => {
  expect(resultOf(each, older)).toEqual(each[1]);
  expect(resultOf(each, previous)).toEqual(each[2]);
});

test.runIf(older).each([
  [{}, { '1798540000123456800': 2, '1798540000123456789': 1 }, 1],
  [{ json: { numbers: 'rounded' } }, { '1798540000123456800': 3 }, 0],
])('with the client options %j, counts under a rounded id become %j', async (client, counts, keysRounded) => {
  const t = await setUp({ in: 3, out: 1 });
  for (const [i, release] of [older, older, current].entries()) {
    const app = appOf(t, `instance-${i}`, release, {}, release === current ? client : {});
    const idOf = ({ id }: { id: number }) => id;
    app
      .stream<{ id: number }>('in')
      .groupBy(idOf)
      .aggregate('counts', { count: release.count(), largest: release.max(idOf), total: release.sum(idOf) })
      .map(({ count }) => count)
      .to('out');
    const ended = app.run();
    await t.run(t.producer.send({ topic: 'in', value: '{"id":1798540000123456789}' }));
    await t.wait(3_000);
    await t.run(app.close().then(() => ended));
    if (release === current) expect(app.metrics().keysRounded).toBe(keysRounded);
  }
  expect(await t.table()).toEqual(counts);
});
