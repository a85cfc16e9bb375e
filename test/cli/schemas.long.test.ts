/** Runs `odradek schemas`, and produces and consumes with schemas, against a cluster. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { runBin } from './support/bin.ts';

let cluster: TestCluster;
let dir: string;
beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), 'odradek-schemas-'));
  cluster = await startCluster({ nodes: 1, topics: ['orders'] });
});
afterAll(async () => {
  await cluster?.stop();
  rmSync(dir, { recursive: true });
});

const odradek = async (args: readonly string[], input = '') => {
  const { status, stdout, stderr } = await runBin(
    'odradek',
    [...args, '--bootstrap', cluster.bootstrap],
    input,
  );
  return { status, said: (stdout + stderr).trim() };
};

/** Writes a schema file with a byte order mark, as some editors do. */
function schemaFile(name: string, ...fields: object[]): string {
  const path = join(dir, name);
  writeFileSync(path, `\uFEFF${JSON.stringify({ type: 'record', name: 'Order', fields })}\r\n`);
  return path;
}

test('a schema is registered, used, compared and deleted', async () => {
  const item = { name: 'item', type: 'string' };
  const first = schemaFile('first.avsc', item);
  const second = schemaFile('second.avsc', item, { name: 'cents', type: 'long' });
  const subject = 'orders-value';
  expect(await odradek(['schemas', 'register', subject, first])).toEqual({
    status: 0,
    said: 'Registered orders-value with the id 1.',
  });
  const rejected = await odradek(['schemas', 'check', subject, second]);
  expect(rejected).toMatchObject({ status: 1, said: expect.stringContaining('cents') });
  await odradek(['schemas', 'compatibility', subject, 'NONE']);
  expect((await odradek(['schemas', 'register', subject, second])).status).toBe(0);
  expect((await odradek(['schemas', 'diff', subject, '1', '2'])).said).toContain('+       "name": "cents"');
  expect((await odradek(['schemas', 'list'])).said).toMatch(/orders-value\s+2\s+2\s+AVRO/);

  const lines = '{"item":"tea","cents":350}\n';
  expect((await odradek(['produce', 'orders', '--schema', subject], lines)).status).toBe(0);
  const read = await odradek(['consume', 'orders', '--exit-at-end', '--schemas']);
  expect(read).toEqual({ status: 0, said: lines.trim() });
  expect((await odradek(['produce', 'orders', '--schema', subject], '{"item":7}\n')).said).toContain('item');
  const misspelt = await odradek(['produce', 'orders', '--schema', 'order-value'], lines);
  expect(misspelt).toMatchObject({
    status: 1,
    said: expect.stringMatching(/^odradek: .*'order-value' not found/m),
  });

  expect((await odradek(['schemas', 'delete', subject])).said).toBe(
    'Soft-deleted versions 1, 2 of orders-value.',
  );
  expect(await odradek(['schemas', 'show', subject])).toMatchObject({ status: 1 });
});

test('config, mode and metadata are set and take effect', async () => {
  const [first, second] = ['a', 'b'].map((name) => schemaFile(`${name}.avsc`, { name, type: 'int' }));
  const schemas = (...args: (string | undefined)[]) => odradek(['schemas', ...args.map(String)]);
  await schemas('config', 'grouped', '--set', 'compatibilityGroup=major', '--set', 'normalize=true');
  const { said } = await schemas('config', 'grouped', '--set', 'normalize=', '--json');
  expect(JSON.parse(said)).toEqual({ compatibility: 'BACKWARD', compatibilityGroup: 'major' });
  expect((await schemas('config', '--set', 'normalise=true')).said).toContain('did you mean normalize?');
  await schemas('register', 'grouped', first, '--metadata', 'major=1');
  expect((await schemas('register', 'grouped', second, '--metadata', 'major=2')).status).toBe(0);
  expect((await schemas('diff', 'grouped', '1')).said).toMatch(/\+ +"major": "2"/);
  expect(await schemas('mode', 'grouped', '--set', 'READONLY')).toEqual({ status: 0, said: 'READONLY' });
});
