import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { sources } from './sources.ts';

const page = readFileSync(new URL('../../docs/internals/architecture.md', import.meta.url), 'utf8');
const known = new Set([...sources(), ...sources('test')].map(({ path }) => path));
const missingIn = (text: string) =>
  [...text.matchAll(/`([a-z-]+\/[a-z/-]+\.ts)`/g)].flatMap(([, name]) =>
    known.has(`src/${name}`) || known.has(name) ? [] : [name],
  );

test('every file that the architecture page names exists', () => {
  expect(missingIn(page)).toEqual([]);
});

test('the life of a record names the files from `send` to `poll`', () => {
  const [, life = ''] = /^## The life of a record\n([\s\S]*?)^## /m.exec(page) ?? [];
  const chain = [...life.matchAll(/^\| \d \| `(.*?)` \|/gm)].map(([, name]) => name);
  expect(chain.at(0)).toBe('core/client/producer/producer.ts');
  expect(chain.at(-1)).toBe('core/client/consumer/record-loop.ts');
  expect(new Set(chain).size).toBe(chain.length);
});

test('a missing file is reported', () => {
  expect(missingIn('see `log/no-such-file.ts` and `core/storage/log/segments/segment.ts`')).toEqual([
    'log/no-such-file.ts',
  ]);
});
