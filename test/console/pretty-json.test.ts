import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { prettyJson } from '../../src/console/records/pretty-json.ts';

test('indents like JSON.stringify, and leaves numbers unchanged', async () => {
  await fc.assert(
    fc.property(fc.json(), (text) => {
      expect(prettyJson(text)).toBe(JSON.stringify(JSON.parse(text), null, 2));
    }),
  );
  expect(prettyJson('{"id":12345678901234567890,"rate":1.10}')).toBe(
    '{\n  "id": 12345678901234567890,\n  "rate": 1.10\n}',
  );
});
