/** A rollback at the same feature level, with the key index files that today's release has written. */

import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { Odradek } from '../../src/client/node.ts';
import { start } from '../matrix/events/commands.ts';
import { builtRelease, hasCommit, ROOT } from './checkout.ts';

/** The last release whose runs have no residue, and its feature level. */
const RELEASE = 'b49bbf1d';
const LEVEL = 16;
const KEYS = Array.from({ length: 3_000 }, (_, n) => `key-${n}`);
const VALUE_BYTES = 1_000;

test.runIf(hasCommit(RELEASE))(
  `${RELEASE} uses today's key indexes, and today's release uses them again`,
  async () => {
    const dir = mkdtempSync(join(tmpdir(), 'odradek-rollback-'));
    onTestFinished(() => rmSync(dir, { recursive: true, force: true, maxRetries: 10 }));
    const port = (await freeBasePort(1)) + 1;
    const [file, dataDir, address] = [join(dir, 'config.json'), join(dir, 'data'), `127.0.0.1:${port}`];
    const config = { nodeId: 1, voters: [`1@${address}`], port, dataDir, catalogueVersion: LEVEL };
    writeFileSync(file, JSON.stringify(config));
    const metric = async (name: string) => {
      const text = await (await fetch(`http://${address}/metrics`)).text();
      const samples = [...text.matchAll(new RegExp(`^odradek_${name}(?:{.*})? (\\S+)$`, 'gm'))];
      return samples.length > 0 ? samples.reduce((sum, [, value]) => sum + Number(value), 0) : undefined;
    };
    const expected = new Map<string, string>();
    const write = async (client: Odradek, keys: readonly string[], version: string) => {
      const records = keys.map((key) => ({
        topic: 't',
        key,
        value: `${version} ${key}`.padEnd(VALUE_BYTES),
      }));
      await client.producer().sendMany(records);
      for (const { key, value } of records) expected.set(key, value);
    };
    /** Runs a node on the data directory, and checks every key after `work`. Returns the bytes that it indexed. */
    const withNode = async (root: string, work: (client: Odradek) => Promise<unknown> = async () => {}) => {
      const node = start(['start', '--config', file], root);
      await expect
        .poll(() => fetch(`http://${address}/insyncz`).then(({ status }) => status, String))
        .toBe(200);
      const client = new Odradek({ bootstrap: `ws://${address}` });
      onTestFinished(() => client.close({ timeoutMs: 0 }));
      await work(client);
      const keys = [...KEYS, 'missing'];
      const found = await Promise.all(keys.map(async (key) => (await client.get('t', key))?.value));
      expect(found).toEqual(keys.map((key) => expected.get(key)));
      await expect.poll(() => metric('key_index_lag_bytes')).toBe(0);
      expect(await metric('key_index_rebuilds_total')).toBe(0);
      const indexedBytes = await metric('key_index_processed_bytes_total');
      await client.close();
      await node.end('SIGTERM');
      return indexedBytes;
    };
    const runFiles = () =>
      readdirSync(dataDir, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.keys'));

    const allBytes = await withNode(ROOT, async (client) => {
      const configs = { 'key.index.enable': true, 'segment.bytes': 2 ** 20 };
      await client.admin().createTopic({ name: 't', partitions: 2, replicationFactor: 1, configs });
      for (const version of ['first', 'second', 'third']) await write(client, KEYS, version);
    });
    expect(runFiles().length).toBeGreaterThan(4);
    const previous = await builtRelease(RELEASE);
    // Only the runs of the active segments, which were in memory, are built again.
    expect(await withNode(previous)).toBeLessThan((allBytes ?? 0) / 3);
    await withNode(previous, (client) => write(client, KEYS.slice(1_000), 'rolled back'));
    expect(await withNode(ROOT)).toBeLessThan((allBytes ?? 0) / 3);
  },
);
