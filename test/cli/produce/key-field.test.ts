import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { sourceOf } from '../../../src/cli/produce/key-field.ts';
import { produced } from '../support/input.ts';

const key = async (line: string) => (await produced(line, { keyField: 'id' })).keys[0];

test('a non-string key keeps its exact source text', async () => {
  expect(await key('{"id":1669859068457630240}')).toBe('1669859068457630240');
  expect(await key('{"id":1669859068457630241}')).toBe('1669859068457630241');
  for (const written of ['1.50', '1e3', '-0', 'true', '{ "a" : [1.0, "}"] }', '[ ]'])
    expect(await key(`{"x":{"id":0}, "id" : ${written} , "y":"\\"id\\":3"}`)).toBe(written);
  expect(await key('{"id":"1\\u00e9\\n"}')).toBe('1é\n');
  expect(await key('{"id":null}')).toBeNull();
  expect(await key('{"id":"null"}')).toBe('null');
});

test('a key that would change is rejected', async () => {
  await expect(key('{"id":"\\ud800"}')).rejects.toThrow('line 1: the key has a lone surrogate');
  await expect(key('{"id":1,"id":2}')).rejects.toThrow('the key "id" occurs twice');
});

test('the source text of a field agrees with JSON.parse for any formatting', async () => {
  const space = fc.constantFrom('', ' ', '\t', '\r\n ');
  const name = fc.constantFrom('id', 'a', '"', '\\', '{', 'id:', '__proto__', '');
  const member = fc.tuple(name, fc.jsonValue({ maxDepth: 3 }), space, fc.boolean());
  await fc.assert(
    fc.property(fc.array(member, { minLength: 1 }), (members) => {
      const written = members.map(([each, value, gap, isLong]) => {
        const quoted = JSON.stringify(each).replace('i', isLong ? '\\u0069' : 'i');
        return `${gap}${quoted}${gap}:${gap}${JSON.stringify(value, null, gap)}${gap}`;
      });
      const object = `${members[0]?.[2]}{${written.join(',')}}`;
      for (const [field, value] of Object.entries(JSON.parse(object)))
        expect(JSON.parse(sourceOf(object, field))).toEqual(value);
    }),
  );
});
