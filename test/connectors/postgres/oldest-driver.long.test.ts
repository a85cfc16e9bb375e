/** The connectors use undocumented members of `pg`, so this runs them on the oldest release of the peer range. */

import { createRequire } from 'node:module';
import { describe, expect, test, vi } from 'vitest';
import { PEER_RANGES } from '../../../src/core/platform/process/peers.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { PLAIN, useServers } from '../sources/support.ts';
import { openSink, openSource } from './support.ts';

vi.mock('pg', () => ({ default: createRequire(import.meta.url)('pg-oldest') }));
const require = createRequire(import.meta.url);

test('the peer range starts at the tested release', () => {
  const { version } = require('pg-oldest/package.json');
  expect(PEER_RANGES.pg).toBe(`^${version}`);
});

describe.skipIf(!hasPostgres)('the oldest driver', () => {
  const { fixture } = useServers();

  test('a source takes a snapshot, streams and confirms its position', async () => {
    const f = await fixture(`${PLAIN} INSERT INTO t VALUES (0, 0)`);
    expect((await openSource({ url: f.url })).client).toBeInstanceOf(require('pg-oldest').Client);
    await f.follow();
    const [start] = await f.sql(
      'INSERT INTO t SELECT n, n FROM generate_series(1, 5000) n; SELECT pg_current_wal_lsn()',
    );
    await f.expectMirror();
    await expect
      .poll(() => f.sql(`SELECT confirmed_flush_lsn >= '${start}' FROM pg_replication_slots`))
      .toEqual(['t']);
  });

  test('a sink writes and rejects records', async () => {
    const f = await fixture('CREATE TABLE orders (n int CHECK (n > 0))');
    expect(await (await openSink({ url: f.url })).write('{"n":1}', '{"n":0}')).toHaveLength(1);
    expect(await f.sql('TABLE orders')).toEqual(['1']);
  });
});
