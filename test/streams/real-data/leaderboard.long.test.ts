/** Rankings and exact totals, from PostgreSQL to a page and a sink, with state on disk. PostgreSQL is the judge. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { sink } from '../../../src/connectors/sinks/index.ts';
import { countDistinct, json, lmdb, max, mean, streams, sum } from '../../../src/streams/index.ts';
import { useServers } from '../../connectors/sources/support.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';

type Score = { id: number; game: string; points: string | null };
type Totals = Record<'sum' | 'mean' | 'max' | 'distinct', unknown>;

/** Numbers with different signs, sizes and scales. */
const POINTS = 'round((sin(id * 7.3 + $)::numeric + 0.5) * 10::numeric ^ (id % 40 / 3 - 3), 6 + id % 3)';
const SCHEMA = `CREATE TABLE t (id int PRIMARY KEY, game text NOT NULL, points numeric); ALTER TABLE t REPLICA IDENTITY FULL;
  INSERT INTO t SELECT id, 'game-' || id % 40, ${POINTS.replace('$', '0')} FROM generate_series(100, 399) id;
  CREATE TABLE leaders (game text, rank int, id int, PRIMARY KEY (game, rank))`;
const LEADERS = `SELECT * FROM (SELECT game, row_number() OVER (PARTITION BY game ORDER BY points DESC, id) rank, id
  FROM t WHERE points IS NOT NULL) ranked WHERE rank <= 3 ORDER BY 1, 2`;
const TOTALS = `SELECT concat(game, ' ', sum(points), ' ', avg(points), ' ', max(points), ' ', count(DISTINCT points))
  FROM t GROUP BY game`;

describe.skipIf(!hasPostgres)('groups from a source to a page and a sink (needs PostgreSQL)', () => {
  const { fixture } = useServers();

  test('a leaderboard and totals equal SQL, also after a restart', async () => {
    const f = await fixture(SCHEMA);
    const [leaders, totals] = [`${f.name}-leaders`, `${f.name}-totals`];
    const topics = [leaders, totals].map((name) => ({ name, partitions: 2 }));
    await Promise.all([f.follow(), f.client.admin().createTopics(topics)]);
    const directory = mkdtempSync(join(tmpdir(), 'odradek-leaderboard-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));

    const start = () => {
      const options = { applicationId: `${f.name}-app`, views: true, storage: lmdb({ directory }) };
      const app = streams(f.client, options);
      const points = (score: Score) => score.points;
      const games = app.captured<Score>(`${f.name}.public.t`).groupBy((score) => score.game);
      games
        .top('leaders', 3, points)
        .map(({ group, rank, value }) => ({ game: group, rank, id: value.id }))
        .to(leaders);
      const aggregates = {
        sum: sum(points),
        mean: mean(points),
        max: max(points),
        distinct: countDistinct(points),
      };
      games.aggregate('totals', aggregates).to(totals);
      onTestFinished(() => app.close());
      return { app, done: app.run() };
    };
    const config = { url: f.url, topics: leaders, group: leaders, table: 'leaders' };
    const writer = await sink(f.client, { kind: 'postgres', mode: 'upsert', ...config });
    onTestFinished(() => writer.stop());
    const totalsPage = f.client.table(totals, { value: json<Totals>() });
    const gamePage = f.client.table(leaders, { keyPrefix: 'game-3/', value: json<object>() });
    onTestFinished(async () => void (await Promise.all([totalsPage.close(), gamePage.close()])));

    const shown = async () => ({
      sink: await f.sql('SELECT * FROM leaders ORDER BY 1, 2'),
      game: [...gamePage].map(([, row]) => Object.values(row).join('|')).sort(),
      totals: [...totalsPage].map(([game, row]) => [game, ...Object.values(row)].join(' ')).sort(),
    });
    const expectSql = async (done: Promise<unknown>) => {
      const rows = await f.sql(LEADERS);
      const game = rows.filter((row) => row.startsWith('game-3|'));
      const expected = { sink: rows, game, totals: (await f.sql(TOTALS)).sort() };
      const wait = async () => await expect.poll(shown, { timeout: 30_000 }).toEqual(expected);
      await Promise.race([done, writer.done, wait()]);
    };

    const first = start();
    await expectSql(first.done);
    await first.app.close();
    await f.sql(`UPDATE t SET points = ${POINTS.replace('$', '1')}, game = 'game-' || id % 7 WHERE id % 3 = 0;
      DELETE FROM t WHERE game = 'game-9' OR id % 5 = 0 AND id > 150;
      UPDATE t SET points = NULL WHERE game = 'game-11' OR id % 13 = 0`);
    await expectSql(start().done);
  });
});
