import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { startCluster } from '../../src/testing/index.ts';
import { TEST_TIMEOUT_MS } from '../patience.ts';
import { block } from './guide-examples.ts';

const root = resolve(import.meta.dirname, '../..');

/** The programs of the guides, except those that run until a signal, which `consumer-guides.long.test.ts` has. */
function programs(): string[] {
  const guide = [
    'produce',
    'ways-to-read',
    'error-handling',
    'schemas',
    'admin',
    'queues',
    'tracked-jobs',
    'lookups',
    'live-data',
  ]
    .map((name) => readFileSync(join(root, `docs/guides/${name}.md`), 'utf8'))
    .join();
  return Array.from(guide.matchAll(/^```js\n(.*?)^```$/gms), ([, program = '']) => program);
}

test('the programs of the client guide run as written', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-guide-'));
  const cluster = await startCluster();
  const output: string[] = [];
  for (const program of programs()) {
    const file = join(dir, 'program.mjs');
    const source = program
      .replace("'odradek'", JSON.stringify(join(root, 'dist/client/node.js')))
      .replace("'odradek/live'", JSON.stringify(join(root, 'dist/client/live/node.js')))
      .replace("'odradek/schema'", JSON.stringify(join(root, 'dist/schema/index.js')))
      .replace('ws://127.0.0.1:7001', cluster.bootstrap)
      .replace('http://127.0.0.1:8081', `${cluster.node(1).url.replace('ws', 'http')}/registry`);
    writeFileSync(file, source);
    const { stdout, stderr } = await promisify(execFile)(process.execPath, [file], {
      timeout: TEST_TIMEOUT_MS,
    });
    output.push(stdout + stderr);
  }
  await cluster.stop();
  rmSync(dir, { recursive: true });
  const [produced, loaded, failed, withSchema, evolved, withTypes, admin, queued] = output;
  expect(output.at(-1)).toBe('ada/1 tea\n');
  expect(output.at(-2)).toBe('7 [ 8, 7 ]\n');
  expect(output.at(-3)).toBe('completed 1 { page: 3 } /reports/report-42.pdf\n');
  expect(queued).toMatch(/^[\w-]+ to ada@example\.org\n$/);
  expect(admin).toContain('offline partitions: 0');
  expect(withSchema).toBe('Ada owes 4000\n');
  expect(evolved).toBe(block('schemas', 'Schema evolution', 1));
  expect(withTypes).toBe('Refunded 90\n');
  expect(produced).toMatch(/^order at \d:0\n$/);
  expect(loaded).toBe('tea costs 4\n');
  expect(failed).toContain('UNKNOWN_TOPIC_OR_PARTITION is surely not in the log\n');
  expect(output).toHaveLength(11);
});
