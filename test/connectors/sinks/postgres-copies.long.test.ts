/** A copy equals its table for any order of the partitions, with compaction, restarts and a stalled process. */

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { stateOf } from '../../../src/connectors/postgres/sql-states.ts';
import { postgres } from '../../../src/connectors/sinks/postgres/index.ts';
import { checkedSettings } from '../../../src/connectors/sinks/settings.ts';
import type { SinkPartition, SinkRecord, Store } from '../../../src/connectors/sinks/store.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { usePostgres } from './postgres-support.ts';
import { sinkRecord } from './records.ts';

/** The spellings of one `citext` key are in different partitions. */
const KEYS = ['a', 'A', 'b', 'B', 'c', 'C'];
const PARTITIONS = [0, 1, 2].map(
  (partition): SinkPartition => ({
    topic: 't',
    partition,
    topicId: 'id',
    metadata: null,
    commit: async () => {},
  }),
);

const steps = fc.array(
  fc.oneof(
    { weight: 8, arbitrary: fc.record({ id: fc.constantFrom(...KEYS), u: fc.option(fc.nat(3)) }) },
    fc.constant('retype' as const),
  ),
  { minLength: 10, maxLength: 30 },
);
type Steps = typeof steps extends fc.Arbitrary<infer T> ? T : never;

/** Plays the steps on a table whose column `n` alternates between two types. A null `u` deletes the row. */
function historyOf(given: Steps, retypes: boolean) {
  const rows = new Map<string, { id: string; u: number; n: number }>();
  const logs: SinkRecord[][] = PARTITIONS.map(() => []);
  let version = 1;
  const type = (): string => (version % 2 ? 'int4' : 'text');
  const send = (id: string, row?: { n: number }): void => {
    const log = logs[KEYS.indexOf(id) % logs.length] ?? [];
    const [key, text] = row
      ? ['odradek.columns', `rows;${version};text,int4,${type()};0`]
      : ['odradek.key', 'text'];
    const value = row ? JSON.stringify({ ...row, n: version % 2 ? row.n : `n${row.n}` }) : null;
    log.push(
      sinkRecord({
        topic: 't',
        offset: log.length,
        key: id,
        value,
        headers: [{ key, value: Buffer.from(text) }],
      }),
    );
  };
  for (const [n, step] of given.entries()) {
    if (step === 'retype') {
      if (retypes) version++;
      for (const row of rows.values()) send(row.id, row);
      continue;
    }
    const { id, u } = step;
    const old = rows.get(id.toLowerCase());
    if ([...rows.values()].some((row) => row !== old && row.u === u)) continue;
    if (old && (old.id !== id || u === null)) send(old.id);
    rows.delete(id.toLowerCase());
    if (u === null) continue;
    const row = { id, u, n };
    rows.set(id.toLowerCase(), row);
    send(id, row);
  }
  const expected = [...rows.values()].map(({ id, u, n }) => `${id}|${u}|${version % 2 ? '' : 'n'}${n}`);
  return { logs, type: type(), expected: expected.sort() };
}

/** The owner and the stalled process can deadlock. The sink then repeats the call that PostgreSQL has aborted. */
const despiteDeadlocks = <T>(call: () => Promise<T>): Promise<T> =>
  call().catch((error: unknown) =>
    stateOf(error) === '40P01' ? despiteDeadlocks(call) : Promise.reject(error),
  );

describe.skipIf(!hasPostgres)('the copy of a table (needs PostgreSQL)', () => {
  const server = usePostgres();
  let runs = 0;

  test.each([
    ['upsert', 'own'],
    ['copy', 'own'],
    ['copy', 'made'],
  ])('mode: %s, %s table', async (mode, origin) => {
    await server.sql('CREATE EXTENSION IF NOT EXISTS citext');
    const turn = fc.record({ at: fc.nat(2), size: fc.integer({ min: 1, max: 4 }), compacts: fc.boolean() });
    const check = fc.property(steps, fc.array(turn, { minLength: 5 }), async (given, turns) => {
      const table = `copy${runs++}`;
      const { logs, type, expected } = historyOf(given, mode === 'copy');
      fc.pre(expected.length > 0);
      if (origin === 'own')
        await server.sql(
          `CREATE TABLE ${table} (id citext PRIMARY KEY, u int UNIQUE, n ${type}, odradek_key uuid UNIQUE)`,
        );
      const settings = checkedSettings(postgres.keys, {
        topics: 't',
        group: table,
        url: server.url(),
        table,
        mode,
      });
      const stores = [
        await postgres.open(settings, silentLogger),
        await postgres.open(settings, silentLogger),
      ] as const;
      const retry = async (store: Store, partition: SinkPartition): Promise<void> => {
        await store.position?.(partition);
        await store.retryDeferred?.(partition);
      };
      const rest = PARTITIONS.map((_, at) => ({ at, size: given.length * KEYS.length, compacts: false }));
      try {
        for (const [index, { at, size, compacts }] of [...turns, ...rest].entries()) {
          const [owner, stalled] = index % 2 ? stores : ([stores[1], stores[0]] as const);
          const [partition, log] = [PARTITIONS[at] as SinkPartition, logs[at] ?? []];
          const isReplaced = ({ source }: SinkRecord): boolean =>
            log.some((later) => String(later.source.key) === String(source.key));
          const records = log.splice(0, size).filter((record) => !compacts || !isReplaced(record));
          await owner.position?.(partition);
          const [written] = await Promise.all([
            despiteDeadlocks(() => owner.write(partition, records)),
            despiteDeadlocks(() => retry(stalled, partition)),
          ]);
          expect(written.rejected ?? []).toEqual([]);
        }
        const state = async (): Promise<string[]> => {
          for (const partition of PARTITIONS) await retry(stores[0], partition);
          const deferred = await server
            .sql(`SELECT reason FROM odradek_deferred WHERE sink = '${table}'`)
            .catch(() => []);
          return [...deferred, ...(await server.sql(`SELECT id, u, n FROM ${table}`)).sort()];
        };
        await expect.poll(state).toEqual(expected);
      } finally {
        await Promise.all(stores.map((store) => store.close()));
      }
    });
    await fc.assert(check, { numRuns: 12, endOnFailure: true });
  });
});
