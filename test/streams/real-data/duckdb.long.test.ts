/**
 * Each application runs live and as a replay, on two instances that are killed in the middle of transactions. DuckDB
 * reads the same files by itself. The cluster is simulated; flight-delays.long.test.ts kills real processes.
 */

import { execFileSync } from 'node:child_process';
import { describe, expect, test } from 'vitest';
import type { StreamsApp } from '../../../src/streams/index.ts';
import { pythonWith } from '../../compat/client-packages.ts';
import { setUp } from '../runtime/support.ts';
import { APPLICATIONS, type Application, DATA, type Input, timestamp } from './applications.ts';

const python = pythonWith('duckdb', '2.0.1', 'duckdb');
const SLICES = 20;
/** A record that is later than all data. It closes every window, and is filtered out. */
const END = { time: Date.UTC(2021, 0), isEnd: true };

type Rows = Record<string, string[]>;

const sorted = (rows: readonly unknown[]): string[] => rows.map((row) => JSON.stringify(row)).sort();

function rowsByDuckDb({ queries }: Application): Rows {
  const script =
    'import duckdb, json, sys\nprint(json.dumps([duckdb.sql(query).fetchall() for query in sys.argv[1:]]))';
  const output = execFileSync(python ?? '', ['-c', script, ...Object.values(queries)], {
    cwd: DATA,
    encoding: 'utf8',
  });
  const results = JSON.parse(output) as unknown[][];
  return Object.fromEntries(Object.keys(queries).map((topic, i) => [topic, sorted(results[i])]));
}

async function rowsByOdradek(application: Application, mode: 'live' | 'replayed'): Promise<Rows> {
  const outputs = Object.keys(application.queries);
  const t = await setUp({ ...application.topics, ...Object.fromEntries(outputs.map((name) => [name, 2])) });
  const send = (inputs: readonly (Omit<Input, 'writtenAt'> & { partition?: number })[]) =>
    t.producer.sendMany(inputs.map(({ value, ...rest }) => ({ ...rest, value: JSON.stringify(value) })));
  const inputs = application.inputs().sort((a, b) => a.writtenAt - b.writtenAt);
  const records = (from: number, to: number) => inputs.slice(from, to).map(({ writtenAt, ...rest }) => rest);
  const ends = application.streams.flatMap((topic) =>
    Array.from({ length: application.topics[topic] }, (_, partition) => ({
      topic,
      partition,
      key: 'end',
      value: END,
    })),
  );

  const launched: ReturnType<typeof t.launch>[] = [];
  const running = new Set<(typeof launched)[number]>();
  const start = () => {
    const define = (app: StreamsApp) =>
      application.define(
        <V>(topic: string) =>
          app
            .stream<typeof END>(topic, { timestamp })
            .peek(() => void seen.set('reads', instance))
            .filter(({ isEnd }) => !isEnd)
            .map((event) => event as V),
        app,
      );
    const instance = t.launch(define, { commitIntervalMs: 200 });
    instance.app.on('commit', ({ records }) => records > 0 && seen.set('commits', instance));
    running.add(instance);
    launched.push(instance);
  };
  const seen = new Map<'reads' | 'commits', (typeof launched)[number]>();
  /** After a read, the transaction is open. After a commit, the tasks behind a repartition have work. */
  const killNextThat = async (event: 'reads' | 'commits') => {
    seen.clear();
    await t.until(() => seen.has(event));
    const victim = seen.get(event) as (typeof launched)[number];
    await t.wait(20);
    victim.machine.processCrash();
    running.delete(victim);
    start();
  };

  if (mode === 'replayed') await t.run(send([...records(0, inputs.length), ...ends]));
  start();
  start();
  if (mode === 'live') {
    await t.until(() => launched.every(({ app }) => app.metrics().tasks.length > 0));
    const loaded = inputs.findIndex(({ writtenAt }) => writtenAt > 0);
    await t.run(send(records(0, loaded)));
    const size = Math.ceil((inputs.length - loaded) / SLICES);
    for (let slice = 0; slice < SLICES; slice++) {
      const sending = send(records(loaded + slice * size, loaded + (slice + 1) * size));
      if ([2, 5, 8].includes(slice)) await killNextThat(slice % 2 === 0 ? 'reads' : 'commits');
      await t.run(sending);
      await t.wait(700);
    }
    await t.run(send(ends));
  } else for (const event of ['reads', 'commits', 'commits'] as const) await killNextThat(event);
  await t.wait(15_000);
  for (const instance of running) await instance.stop();
  for (const { app } of launched) expect(app.metrics()).toMatchObject({ recordsLate: 0, recordsFailed: 0 });

  const rows: Rows = {};
  for (const topic of outputs) {
    const all = await t.read(topic);
    const kept = topic.endsWith('-table') ? [...new Map(all.map((each) => [each.key, each])).values()] : all;
    rows[topic] = sorted(kept.flatMap(({ value }) => (value === null ? [] : [JSON.parse(value)])));
  }
  return rows;
}

describe.skipIf(!python).each(Object.entries(APPLICATIONS))('%s (needs python)', (_, application) => {
  let expected: Rows | undefined;
  test.each(['live', 'replayed'] as const)("%s, the results equal DuckDB's", async (mode) => {
    expected ??= rowsByDuckDb(application);
    for (const rows of Object.values(expected)) expect(rows.length).toBeGreaterThan(20);
    expect(await rowsByOdradek(application, mode)).toEqual(expected);
  });
});
