import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test } from 'vitest';
import { parseExact } from '../../../src/core/client/exact-json.ts';
import { hasJava } from '../../compat/kafka-jars.ts';
import { startEngine } from '../../counterparts/debezium-engine.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { COMMON_COLUMNS, createTable, statements, TYPES } from './random-changes.ts';
import { useServers } from './support.ts';

type Fields = Record<string, unknown>;

const without = (fields: Fields, names: RegExp): Fields =>
  Object.fromEntries(Object.entries(fields).filter(([name]) => !names.test(name)));

/** Removes the time of processing, and the differences that docs/reference/sources.md lists. */
function comparable(line: string): unknown {
  const [key, event] = parseExact(line) as [unknown, (Fields & { source: Fields }) | null];
  if (!event) return { key };
  const source = without(event.source, /^(version|sequence|xmin|origin)/);
  // The JSON converter normally writes this default, but the engine is set to keep nulls.
  source.snapshot ??= 'false';
  return {
    key,
    fields: Object.keys(event),
    ...without(event, /^ts_/),
    source: event.op === 'r' ? without(source, /^(ts_|lsn|txId|snapshot)/) : source,
  };
}

describe.skipIf(!hasPostgres || !hasJava)(
  "beside Debezium's embedded engine (needs java, maven and PostgreSQL)",
  () => {
    const { fixture } = useServers();

    test('a snapshot and random changes give the same events', async () => {
      const f = await fixture(TYPES + createTable('t', COMMON_COLUMNS), { format: 'debezium' });
      const db = await f.connect();
      const statement = statements('t', COMMON_COLUMNS);
      for (const each of await fc.sample(statement, { numRuns: 100 })) await db.query(each);
      // Debezium reads a table in its physical order.
      await db.query('CLUSTER t USING t_pkey');
      await f.follow();
      const theirs: string[] = [];
      const engine = startEngine(f.url, 'events', (line) => theirs.push(line));
      onTestFinished(() => engine.stop());
      await expect.poll(() => theirs.length, { timeout: 120_000 }).toBe((await f.records()).length);
      for (const queries of await fc.sample(fc.array(statement), { numRuns: 100 }))
        for (const each of ['BEGIN', ...queries, 'COMMIT']) await db.query(each);

      const ours = (await f.records()).map(({ key, value }) => `[${key},${value}]`);
      expect(ours.length).toBeGreaterThan(200);
      await expect.poll(() => theirs.length).toBe(ours.length);
      for (const [at, line] of theirs.entries()) expect(comparable(ours[at] ?? '')).toEqual(comparable(line));
    });
  },
);
