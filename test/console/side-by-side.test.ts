import { expect, test } from 'vitest';
import { schemaLines, sideBySide } from '../../src/console/schemas/side-by-side.ts';

test('common lines are aligned, with the changes between them', () => {
  const rows = sideBySide('a\nb\nc\nd', 'a\nx\nd\ne').map(
    ({ before = '·', after = '·' }) => `${before}${after}`,
  );
  expect(rows).toEqual(['aa', 'bx', 'c·', 'dd', '·e']);
  expect(sideBySide('a', 'a')).toEqual([{ before: 'a', after: 'a', isSame: true }]);
});

test('JSON is broken into lines, Protobuf is left as it was written', () => {
  expect(schemaLines({ schema: '{"type":"string"}' })).toBe('{\n  "type": "string"\n}');
  expect(schemaLines({ schema: 'message A {}\n', schemaType: 'PROTOBUF' })).toBe('message A {}');
});
