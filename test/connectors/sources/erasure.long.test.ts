import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { readTopic, useServers } from './support.ts';

const MARKER = 'ADA-LOVELACE';
const servers = useServers(1, { storage: 'folder', config: { erasureDeadlineMs: 6_000 } });

async function filesWithMarker(): Promise<string[]> {
  const found: string[] = [];
  for (const entry of await readdir(servers.cluster.nodes[0].dataDir as string, {
    recursive: true,
    withFileTypes: true,
  })) {
    const path = join(entry.parentPath, entry.name);
    if (entry.isFile() && (await readFile(path)).includes(MARKER)) found.push(path);
  }
  return found;
}

test.each(['rows', 'debezium'] as const)(
  'deleted, updated, truncated and rejected rows of the format %s are in no file',
  async (format) => {
    const f = await servers.fixture(
      `CREATE TABLE t (id text PRIMARY KEY, name text); CREATE TABLE u (LIKE t INCLUDING ALL);
     INSERT INTO t VALUES ('${MARKER}', '${MARKER}'), ('kept', '${MARKER}'); INSERT INTO u TABLE t`,
      { format, tables: ['t', 'u'], onRejectedRow: 'dead-letter', unchangedToast: 'reread' },
    );
    const configs = { 'cleanup.policy': 'compact', 'max.message.bytes': 20_000 };
    await f.client.admin().createTopic({ name: `${f.name}.public.u`, partitions: 1, configs });
    await f.follow();
    await f.sql(`INSERT INTO u VALUES ('${MARKER} too large', repeat('x', 30000))`);
    await f.logged('Writing dead letters');
    await expect.poll(filesWithMarker).not.toEqual([]);
    await f.sql(`UPDATE t SET name = 'new'; DELETE FROM t WHERE id <> 'kept'; TRUNCATE u`);
    await f.caughtUp();
    await f.expectStale({});
    await f.stop();
    await expect.poll(filesWithMarker, { timeout: 20_000, interval: 500 }).toEqual([]);
    await expect.poll(() => readTopic(f.client, `${f.name}.dead-letters`)).toEqual([]);
    expect(await readTopic(f.client, `${f.name}.public.t`)).toMatchObject([
      { value: expect.stringContaining('new') },
    ]);
  },
);
