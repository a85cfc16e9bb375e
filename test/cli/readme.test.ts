import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { root } from './support/bin.ts';
import { parse } from './support/parse.ts';
import { binCommands, clientExample, tourCommands } from './support/readme.ts';

test('every command of the tour parses', async () => {
  const commands = tourCommands().flatMap(binCommands);
  expect(commands.length).toBeGreaterThan(10);
  for (const { bin, args } of commands) {
    expect(existsSync(join(root, 'bin', bin)), bin).toBe(true);
    await expect(parse(bin, args), `${bin} ${args.join(' ')}`).resolves.toBeDefined();
  }
});

test('the client is shown in at most ten lines', () => {
  expect(clientExample().split('\n').filter(Boolean).length).toBeLessThanOrEqual(10);
});
