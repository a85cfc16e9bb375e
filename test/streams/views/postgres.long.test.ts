/**
 * Generated views must equal PostgreSQL's result of the same query, through restarts and changes of the query.
 * `VIEW_RUNS=100` runs more cases, and `SEED=7` others.
 */
import * as fc from 'fast-check';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { json } from '../../../src/client/node.ts';
import { TestDriver } from '../../../src/streams/index.ts';
import { hasPostgres, Postgres } from '../../counterparts/postgres.ts';
import { TEST_TIMEOUT_MS } from '../../patience.ts';
import { type Case, type Contents, cases, contentsOf, Judge, VIEWS } from './cases.ts';
import { defineViews, Pipeline } from './pipeline.ts';
import type { Row } from './queries.ts';
import { encodedSqlOf, namesOf, type Transaction } from './schemas.ts';

const RUNS = Number(process.env.VIEW_RUNS ?? 4);
/** A case costs the test driver far less. */
const DRIVER_RUNS = 25 * RUNS;

let postgres: Postgres;
let db: pg.Pool;

async function runInPipeline(given: Case, judge: Judge): Promise<void> {
  await judge.createTables();
  for (const view of VIEWS) await db.query(`CREATE TABLE ${view} (key text PRIMARY KEY, data jsonb)`);
  for (const transaction of given.initial) await judge.commit(transaction);
  await using pipeline = await Pipeline.create(postgres.url, given, () => judge.relations);

  // Until its query changes, a consistent view may show a row only as some transaction has left it.
  const history: Contents[][] = [await judge.results()];
  const shown: { view: number; key: string; row: unknown }[] = [];
  let isFirstQuery = true;
  for (const [view, page] of pipeline.pages.entries())
    page.on('change', ({ key, value }) => {
      if (given.consistent && isFirstQuery)
        shown.push({ view, key, row: value ? contentsOf([[key, value.data]])[key] : undefined });
    });
  const commit = async (transactions: readonly Transaction[]) => {
    for (const transaction of transactions) {
      await judge.commit(transaction);
      if (given.consistent && isFirstQuery) history.push(await judge.results());
    }
  };

  const settle = async () => {
    const expected = await judge.results();
    const observe = async () =>
      pipeline.failures.length > 0
        ? { pages: expected, sinks: expected }
        : {
            pages: pipeline.pages.map((page) => contentsOf([...page].map(([key, { data }]) => [key, data]))),
            sinks: await Promise.all(VIEWS.map((view) => judge.read(`TABLE ${view}`))),
          };
    await expect.poll(observe, { interval: 100 }).toEqual({ pages: expected, sinks: expected });
    if (pipeline.failures.length > 0) throw pipeline.failures[0];
  };

  await pipeline.start();
  for (const { transactions, disturbance } of given.rounds) {
    const half = Math.ceil(transactions.length / 2);
    await commit(transactions.slice(0, half));
    // An application does not drop a repartition topic that has unprocessed records.
    if (disturbance.kind === 'replace') await settle();
    if (judge.follow(disturbance)) isFirstQuery = false;
    if (disturbance.kind === 'replace')
      await pipeline.disturb(disturbance).then(() => commit(transactions.slice(half)));
    else await Promise.all([pipeline.disturb(disturbance), commit(transactions.slice(half))]);
    await settle();
  }
  for (const { view, key, row } of shown)
    expect(
      history.map((results) => results[view][key]),
      `${key} of ${VIEWS[view]}`,
    ).toContainEqual(row);
}

/** Plays the source by comparing the tables before and after each transaction. */
async function runInDriver(given: Case, judge: Judge): Promise<void> {
  const { tables, partitions } = given;
  const deploy = (options: { previous?: TestDriver; reset?: boolean }) => {
    const driver = new TestDriver({ views: true, partitions, ...options });
    const inputs = new Map(
      tables.map(({ name, key }) => [name, driver.captured<Row>(name, { primaryKey: namesOf(key) })]),
    );
    defineViews(judge.relations, (name) => inputs.get(name) as never);
    return driver;
  };
  const values = json<unknown>();
  const sent = tables.map(() => new Map<string, string>());
  const outputs = VIEWS.map(() => new Map<string, Row>());
  let driver = deploy({});
  const check = async () => {
    for (const [at, view] of VIEWS.entries())
      for (const { key, value } of driver.read<{ data: Row }>(view))
        if (value) outputs[at].set(key as string, value.data);
        else outputs[at].delete(key as string);
    expect(outputs.map(contentsOf)).toEqual(await judge.results());
  };
  const commit = async (transaction: Transaction) => {
    await judge.commit(transaction);
    for (const [at, { name, key, others }] of tables.entries()) {
      const columns = [...key, ...others].map(encodedSqlOf);
      const text = `SELECT concat_ws('/', owner, ${namesOf(key)}), to_json(t)::text FROM (SELECT ${columns} FROM ${name}) t`;
      const rows = new Map<string, string>((await db.query({ text, rowMode: 'array' })).rows as never);
      const changed = [...new Set([...sent[at].keys(), ...rows.keys()])].filter(
        (id) => rows.get(id) !== sent[at].get(id),
      );
      const parse = (row?: string) => (row ? values.deserialize(Buffer.from(row), name) : null);
      driver.send(
        name,
        changed.map((id) => ({ key: id, value: parse(rows.get(id)), timestamp: judge.log.length })),
      );
      sent[at] = rows;
    }
  };

  await judge.createTables();
  for (const transaction of given.initial) await commit(transaction);
  await check();
  for (const { transactions, disturbance } of given.rounds) {
    if (judge.follow(disturbance))
      driver = deploy({ previous: driver, reset: disturbance.kind === 'edit and reset' });
    else driver.restart();
    await check();
    for (const transaction of transactions) await commit(transaction);
    await check();
  }
}

function property(run: typeof runInDriver, size: Parameters<typeof cases>[0]) {
  return fc.property(cases(size), (given) => {
    const judge = new Judge(db, given);
    return judge.explaining(() => run(given, judge));
  });
}

describe.skipIf(!hasPostgres)('generated views equal the results of PostgreSQL (needs PostgreSQL)', () => {
  beforeAll(async () => {
    postgres = await Postgres.start();
    db = new pg.Pool({ connectionString: postgres.url });
  });
  afterAll(() => db.end().finally(() => postgres.stop()));

  // This one shrinks its failures.
  test('in the test driver', { timeout: RUNS * TEST_TIMEOUT_MS }, () =>
    fc.assert(property(runInDriver, { rounds: 0, transactions: 0 }), { numRuns: DRIVER_RUNS }),
  );

  test('on a page and in a sink', { timeout: RUNS * TEST_TIMEOUT_MS }, () =>
    fc.assert(property(runInPipeline, { rounds: 4, transactions: 4 }), { numRuns: RUNS, endOnFailure: true }),
  );
});
