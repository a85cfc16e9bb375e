import { expect, test } from 'vitest';
import { compareSchemas } from '../../src/mirrors/runner/schemas.ts';

const conflicts = (source: string, target: string) => {
  const versionOf = (schema: string) => [{ subject: 'orders-value', version: 1, id: 1, schema }];
  return compareSchemas(versionOf(source), versionOf(target)).conflicting.length > 0;
};

test('white space and the order of attributes make no conflict', () => {
  expect(
    conflicts(
      '{"type":"long","default":9007199254740993}',
      '{ "default": 9007199254740993, "type": "long" }',
    ),
  ).toBe(false);
});

test('schemas conflict if they differ only in an integer above 2^53', () => {
  expect(conflicts('{"default":9007199254740993}', '{"default":9007199254740992}')).toBe(true);
});
