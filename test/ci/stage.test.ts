import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ALLOWED_SKIPS } from './skips.ts';
import { countResults, judgeStage, runStage } from './stage.ts';

const file = (path: string, skipped: string[]) => ({ path, ms: 1, passed: 3, failed: 0, skipped });

test('a skipped test fails unless it is listed', () => {
  const path = 'test/node/listener-security.test.ts';
  const counts = countResults([file(path, ['an address (needs ::1)', 'TLS (needs openssl)'])], '', true);
  expect(counts).toMatchObject({ passed: 3, failed: 1, skipped: 1 });
  expect(counts.notes).toEqual([
    expect.stringContaining('skipped, because containers often have no IPv6'),
    expect.stringContaining('TLS (needs openssl): FAILED'),
  ]);
});

test('a run of everything allows no skip', () => {
  const skipped = file('test/node/listener-security.test.ts', ['an address (needs ::1)']);
  expect(countResults([skipped], '', true, false)).toMatchObject({ failed: 1, skipped: 0 });
});

test.each(ALLOWED_SKIPS)('the listed skip in $file still exists', ({ file, name, definedIn = file }) => {
  expect(readFileSync(definedIn, 'utf8')).toContain(name);
});

test('the summaries of the simulator and of the planted bugs are counted', () => {
  const plans = 'after 1 min: 20 plans, 0 failed\n40 plans, 2 failed, 9000 records acknowledged\n';
  expect(countResults([], plans, false)).toMatchObject({ passed: 38, failed: 2, skipped: 0 });
  expect(countResults([], '9 planted bugs, 1 failed\n', false)).toMatchObject({ passed: 8, failed: 1 });
});

test('a command that fails without a failed test, or runs no test, counts as one failure', () => {
  expect(countResults([file('test/a.test.ts', [])], '', false)).toMatchObject({ passed: 3, failed: 1 });
  expect(countResults([], 'nothing to do', true)).toMatchObject({ passed: 0, failed: 1 });
});

test('a file is repeated only if all of its failures are timeouts', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-stage-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const hangs = "test('hangs', () => new Promise(() => {}), 1);";
  const files = {
    'vitest.config.mjs': `import { Verdict } from ${JSON.stringify(resolve('test/verdict.ts'))};
      export default { test: { reporters: [new Verdict()] } };`,
    'late.test.js': hangs,
    'wrong.test.js': `${hangs} test('wrong', () => expect(1).toBe(2));`,
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
  const runner = `node node_modules/vitest/vitest.mjs run --globals --root "${directory}"`;
  const result = await runStage(
    { title: 'an example', command: `${runner} >/dev/null`, runner },
    process.env,
    true,
  );
  expect(result.failed).toBe(2);
  expect(result.repeats.map(({ command }) => basename(command))).toEqual(['late.test.js']);
  expect(result.notes.at(-1)).toContain('late.test.js > TIMED OUT: hangs');
});

test('a second timeout fails, and so do many timeouts', () => {
  const late = { ...file('test/a.test.ts', []), failed: 1, hasOnlyTimedOut: true };
  const stage = { title: 'long', command: 'vitest', runner: 'vitest' };
  const { failed, repeats } = judgeStage(stage, [late], '', false);
  expect(failed).toBe(0);
  expect(judgeStage(repeats[0], [late], '', false)).toMatchObject({ failed: 1, repeats: [] });
  expect(judgeStage(stage, Array(4).fill(late), '', false)).toMatchObject({ failed: 4, repeats: [] });
});

test.each([true, false])(
  'a command that counts as one test follows its exit code (success: %s)',
  (isSuccess) => {
    const counts = judgeStage({ title: 'chaos', command: 'make chaos', isOneTest: true }, [], '', isSuccess);
    expect(counts).toMatchObject({ passed: Number(isSuccess), failed: Number(!isSuccess) });
  },
);
