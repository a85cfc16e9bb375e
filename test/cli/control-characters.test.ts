/** Control characters in untrusted names must be escaped before they reach a terminal. */
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import yargs from 'yargs';
import { odradekCommandLine } from '../../src/cli/command-line.ts';
import { completeWords } from '../../src/cli/completion/complete.ts';
import type { BytesRecord } from '../../src/cli/consume/consume-records.ts';
import { parseFormat } from '../../src/cli/consume/record-format.ts';
import { run } from '../../src/cli/run.ts';
import { LogOutput } from '../../src/core/platform/logging/log-output.ts';
import { createLogger, prettyStream } from '../../src/core/platform/logging/logger.ts';
import { SchemaRegistry } from '../../src/schemas/serdes/index.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';

const HOSTILE = 'a\u001b[31m\u001b]52;c;eA\u0007\r\nforged\u009b2J\u0085\u202e\u2066\u2028';
const ESCAPED = String.raw`a\u001b[31m\u001b]52;c;eA\u0007\r\nforged\u009b2J\u0085\u202e\u2066\u2028`;

function expectHarmless(text: string): void {
  expect(text.replaceAll('\n', '')).toMatch(/^[ -~]*$/);
  expect(text).not.toMatch(/^\s*forged/m);
}

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, topics: ['t'] });
  const client = cluster.client({ clientId: HOSTILE });
  const admin = client.admin();
  for (const group of [HOSTILE, 'a-plain'])
    await admin.alterOffsets(group, [{ topic: 't', partition: 0, offset: 0 }]);
  await client
    .producer({ transactionalId: HOSTILE })
    .transaction((open) => open.send({ topic: 't', value: 'v' }));
  const consumer = client.consumer({ group: 'members', from: 'earliest' });
  consumer.subscribe('t');
  while ((await consumer.poll(100)).length === 0);
  const registry = new SchemaRegistry({ url: `${cluster.node(1).url.replace('ws:', 'http:')}/registry` });
  await registry.register(HOSTILE, { schema: '"int"' });
  await odradek('users', 'set', HOSTILE);
  await odradek('quotas', 'set', '--client-id', HOSTILE, 'producer_byte_rate=1000000');
});
afterAll(() => cluster.stop());

async function printed(work: () => Promise<void>): Promise<string> {
  let text = '';
  const spies = [process.stdout, process.stderr].map((stream) =>
    vi.spyOn(stream, 'write').mockImplementation((chunk) => {
      text += chunk;
      return true;
    }),
  );
  try {
    await work();
    return text;
  } finally {
    for (const spy of spies) spy.mockRestore();
    process.stdout.removeAllListeners('error');
    process.exitCode = undefined;
  }
}

const odradek = (...args: string[]) =>
  printed(() =>
    run('odradek', () => odradekCommandLine(yargs([...args, '--bootstrap', cluster.bootstrap])).parseAsync()),
  );

test.each([
  ['groups list', []],
  ['groups describe', [HOSTILE]],
  ['groups describe members', []],
  ['groups describe', [`unknown ${HOSTILE}`]],
  ['transactions list', []],
  ['transactions describe', [HOSTILE]],
  ['transactions abort', [HOSTILE]],
  ['schemas list', []],
  ['schemas show', [`unknown ${HOSTILE}`]],
  ['users list', []],
  ['quotas list', []],
])('odradek %s escapes names', async (command, args) => {
  const text = await odradek(...command.split(' '), ...args);
  expect(text).toContain(ESCAPED);
  expectHarmless(text);
});

test('--json keeps the exact value', async () => {
  const text = await odradek('groups', 'list', '--json');
  expect(JSON.parse(text)).toContainEqual(expect.objectContaining({ groupId: HOSTILE }));
  expectHarmless(text);
});

test('completion leaves out such names', async () => {
  const words = ['odradek', '--bootstrap', cluster.bootstrap, 'groups', 'describe', 'a'];
  expect(await printed(() => completeWords(['--get-yargs-completions', ...words]))).toBe('a-plain\n');
});

test.each(['value', '%k %v %h\\n', 'json'])(
  'records in the format %s are escaped for a terminal',
  (format) => {
    const bytes = Buffer.from(HOSTILE.replace('\n', ''));
    const content = { key: bytes, value: bytes, headers: [{ key: String(bytes), value: bytes }] };
    const record: BytesRecord = {
      topic: 't',
      partition: 0,
      offset: 0,
      timestamp: 0,
      leaderEpoch: 0,
      ...content,
    };
    expectHarmless(String(parseFormat(format, true)([record])));
    if (format !== 'json') expect(parseFormat(format, false)([record]).includes(bytes)).toBe(true);
  },
);

test.each(['JSON', 'pretty'])('the %s log escapes fields and errors', async (kind) => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-log-'));
  const fd = openSync(join(dir, 'log'), 'w');
  const stream = kind === 'pretty' ? await prettyStream(fd) : new LogOutput(undefined, fd);
  const fields = { name: HOSTILE, groupId: HOSTILE, configs: { [HOSTILE]: 1 }, err: new Error(HOSTILE) };
  createLogger({ level: 'info', stream }).info(fields, 'Rejected');
  closeSync(fd);
  // The stack trace has the path of the checkout, which need not be ASCII.
  const text = readFileSync(join(dir, 'log'), 'utf8').replaceAll(process.cwd(), '');
  rmSync(dir, { recursive: true });
  expect(text).toContain('forged');
  // The pretty log has colours of its own.
  expectHarmless(text.replace(/\p{Cc}\[\d+m(?!\p{Cc}\])/gu, ''));
  if (kind === 'JSON') expect(JSON.parse(text).groupId).toBe(HOSTILE);
});
