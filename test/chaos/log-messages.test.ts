import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, test } from 'vitest';
import { LOG_MESSAGE } from '../../chaos/log-messages.ts';

const src = resolve(import.meta.dirname, '../../src');

test('every log message that a check matches on is a string literal in src/', () => {
  const source = readdirSync(src, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => readFileSync(join(src, name), 'utf8'))
    .join('\n');
  const isLogged = (message: string) => source.includes(`'${message}'`) || source.includes(`"${message}"`);
  expect(Object.entries(LOG_MESSAGE).filter(([, message]) => !isLogged(message))).toEqual([]);
});
