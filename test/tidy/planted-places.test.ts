import { existsSync, readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { expect, test } from 'vitest';
import { PLANTED_BUGS } from '../../chaos/planted/bugs/index.ts';
import { isRare } from '../../chaos/planted/planted-bug.ts';

test('the text that each planted bug replaces occurs exactly once', () => {
  const missing = PLANTED_BUGS.filter(({ file, replace }) => {
    const places = readFileSync(file, 'utf8').split(replace).length - 1;
    return places !== 1;
  });
  expect(missing.map(({ name, file }) => `${name}: ${file}`)).toEqual([]);
});

test('no two planted bugs have the same name', () => {
  const names = PLANTED_BUGS.map(({ name }) => name);
  expect(new Set(names).size).toBe(names.length);
});

test('every rare bug has a directed test, because CI has no time to search for it', () => {
  expect(PLANTED_BUGS.filter((bug) => isRare(bug) && !bug.test).map(({ name }) => name)).toEqual([]);
});

test('the directed test of each planted bug exists', () => {
  const missing = PLANTED_BUGS.filter(({ test: directed }) => {
    if (directed === undefined) return false;
    const { file, title } = directed;
    if (!existsSync(file)) return true;
    return !readFileSync(file, 'utf8').includes(title) && !existsSync(`${dirname(file)}/scenarios/${title}`);
  });
  expect(missing.map(({ name, test }) => `${name}: ${test?.file}: ${test?.title}`)).toEqual([]);
});
