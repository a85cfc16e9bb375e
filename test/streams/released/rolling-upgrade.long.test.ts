/** Runs instances of the last release without watermarks, taken from the git history, beside current ones. */

import { spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { buildSync } from 'esbuild';
import { expect, test } from 'vitest';
import { silentLogger } from '../../../src/client/cluster/rpc.ts';
import * as currentClient from '../../../src/client/index.ts';
import * as currentStreams from '../../../src/streams/index.ts';
import { setUp } from '../runtime/support.ts';

const OLDER_COMMIT = 'afac17b0';
const KEYS = [...'abcdefghijkl'];

type Release = typeof currentStreams & Pick<typeof currentClient, 'OdradekClient'>;

const current: Release = { ...currentClient, ...currentStreams };
const older = (await importRelease(OLDER_COMMIT)) as Release;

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
    target: 'node20',
    packages: 'external',
  });
  return await import(outfile);
}

function appOf(t: Awaited<ReturnType<typeof setUp>>, name: string, { OdradekClient, streams }: Release) {
  const { network, clock, timers, random } = t.world.node(name).platform;
  const runtime = { dialer: network, clock, timers, random, logger: silentLogger };
  return streams(new OdradekClient({ bootstrap: t.cluster.bootstrap }, runtime), { applicationId: 'app' });
}

test.runIf(older)(
  'a watermark that the older release has stored for the year 2100 is discarded',
  async () => {
    const t = await setUp({ in: 1, out: 1 });
    const now = Math.floor(t.world.node('test').platform.clock.wallMs());
    for (const [i, release] of [older, current].entries()) {
      const app = appOf(t, `instance-${i}`, release);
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
