import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { uuidFrom } from '../../src/core/protocol/bytes/uuid.ts';
import { cursorText, parseCursor } from '../../src/http/cursor.ts';
import { JsonSplitter } from '../../src/values/json-splitter.ts';

const decoded = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);

test('concatenated JSON is split in the same way wherever its chunks end', async () => {
  const text = fc.string({ unit: fc.constantFrom(...'{}"\\ é') });
  const objects = fc.array(
    fc.dictionary(text, fc.oneof(text, fc.jsonValue()), { maxKeys: 3 }).map((each) => JSON.stringify(each)),
  );
  await fc.assert(
    fc.property(objects, fc.constantFrom('', ' \r\n'), fc.integer({ min: 1, max: 40 }), (sent, gap, size) => {
      const bytes = Buffer.from(sent.join(gap) + gap);
      const splitter = new JsonSplitter();
      const found: Uint8Array[] = [];
      for (let at = 0; at < bytes.length; at += size)
        found.push(...splitter.push(bytes.subarray(at, at + size)));
      expect([found.map(decoded), splitter.pending.length]).toEqual([sent, 0]);
    }),
  );
});

test('an unbalanced square bracket spoils only its own object', () => {
  const objects = new JsonSplitter().push(Buffer.from('{"a":[} {"b":1}'));
  expect(objects.map(decoded)).toEqual(['{"a":[}', '{"b":1}']);
});

test('a cursor survives a URL', async () => {
  const position = fc.record({ offset: fc.nat(), leaderEpoch: fc.integer({ min: -1, max: 1e6 }) });
  const cursors = fc.record({
    topicId: fc.uint8Array({ minLength: 16, maxLength: 16 }).map(uuidFrom),
    checkpoint: fc.option(
      fc.nat().map((offset) => `${offset}.${'a-_'.padEnd(16, 'Z')}`),
      { nil: undefined },
    ),
    positions: fc.array(fc.tuple(fc.nat(1e6), position), { minLength: 1 }).map((entries) => new Map(entries)),
  });
  await fc.assert(
    fc.property(cursors, (cursor) => {
      expect(parseCursor(encodeURIComponent(cursorText(cursor)))).toEqual(cursor);
    }),
  );
});
