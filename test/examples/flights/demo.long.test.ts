import { expect, test } from 'vitest';
import { runBin } from '../../cli/support/bin.ts';

test('the demo passes its checks, and prints nothing that looks like a crash', async () => {
  const { status, stdout, stderr } = await runBin('demo', ['--flights', '100000']);
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
  expect(stdout.match(/ checked: /g)).toHaveLength(3);
  expect(stdout).not.toMatch(/^\s+at /m);
});
