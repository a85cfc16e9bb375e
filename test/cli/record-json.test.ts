import { expect, test } from 'vitest';
import { bytesAsJson } from '../../src/cli/record-json.ts';
import { printJson } from '../../src/values/json.ts';

const shown = (text: string) => JSON.parse(printJson(bytesAsJson(Buffer.from(text), 'json')));

test('JSON values are shown as JSON, with long numbers as strings', () => {
  expect(shown('{"a":[1.50,"x"]}')).toEqual({ a: [1.5, 'x'] });
  expect(shown('{"id":1669859068457630241,"b":[-0.12345678901234567890]}')).toEqual({
    id: '1669859068457630241',
    b: ['-0.12345678901234567890'],
  });
  expect(shown('{"a":"\\"1669859068457630241","b":9007199254740991,"c":1e21}')).toEqual({
    a: '"1669859068457630241',
    b: 9007199254740991,
    c: 1e21,
  });
  expect(shown('[12345678.123456789012,1e999]')).toEqual(['12345678.123456789012', '1e999']);
  expect(shown('1669859068457630241 of')).toBe('1669859068457630241 of');
});
