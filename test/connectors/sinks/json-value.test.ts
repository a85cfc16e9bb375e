import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { jsonValueOf } from '../../../src/connectors/sinks/json-value.ts';
import { parseJson, printJson } from '../../../src/values/json.ts';
import type { Value } from '../../../src/values/value.ts';

function outcomeOf(parse: () => Value): unknown {
  try {
    const value = parse();
    return [value, printJson(value)];
  } catch (error) {
    return String(error);
  }
}

const nested = (depth: number, inner: string): string => `${'['.repeat(depth)}${inner}${']'.repeat(depth)}`;
const EDGES = [
  ...['9007199254740992', '9007199254740993', '1.0', '-0', '1e+21', '1e999', '"\\ud800"', '', '{'],
  ...['{"b":1,"2":2,"1":3}', '{"a":1,"a":2}', '{"a":1,"a":1}', '{"__proto__":{"a":1}}', '{"toJSON":1}'],
  ...[500, 501, 502, 50_000].flatMap((depth) => [nested(depth, ''), nested(depth, '1')]),
];

test('the shortcut for JSON yields what parseJson does', async () => {
  await fc.assert(
    fc.property(fc.json(), (json) => {
      expect(outcomeOf(() => jsonValueOf(json).value)).toEqual(outcomeOf(() => parseJson(json)));
    }),
    { examples: EDGES.map((json): [string] => [json]), numRuns: 500 },
  );
});
