import protobuf from 'protobufjs';
import { expect, test, vi } from 'vitest';
import { validateProto } from '../../../../src/schemas/registry/formats/protobuf/validate.ts';

const FIELDS = 300;
const repeated = (make: (field: string, index: number) => string) =>
  Array.from({ length: FIELDS }, (_, index) => make(`bool f${index} = ${20_000 + index};`, index)).join('');

test.each([
  ['fields', `message M { ${repeated((field) => `optional ${field}`)} }`],
  ['oneofs', `message M { ${repeated((field, index) => `oneof o${index} { ${field} }`)} }`],
  [
    'extensions',
    `message M { extensions 1 to max; } ${repeated((field) => `extend M { optional ${field} }`)}`,
  ],
])('validation does not index all %s again for each one', (_, text) => {
  // protobufjs lists the fields of a message in order to index them.
  const keys = vi.spyOn(Object, 'keys');
  validateProto(text);
  const lists = keys.mock.results.map(({ value }) => value as string[]);
  keys.mockRestore();
  expect(lists.flat().length).toBeLessThan(10 * FIELDS);
});

test.each([
  'message M { optional bool a = 1; optional bool b = 2; optional bool c = 1; }',
  'message M { oneof o { bool a = 1; } message N {} optional bool b = 1; }',
  'message M { extensions 1 to 9; } extend M { optional bool a = 1; optional bool b = 1; }',
])('a repeated field number is rejected, and protobufjs is left unchanged: %s', (text) => {
  const { add } = protobuf.Type.prototype;
  expect(() => validateProto(text)).toThrow('duplicate id 1');
  expect(protobuf.Type.prototype.add).toBe(add);
});
