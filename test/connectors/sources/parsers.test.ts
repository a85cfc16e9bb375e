import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { outbox } from '../../../src/connectors/outbox/index.ts';
import { parseMessage } from '../../../src/connectors/outbox/message.ts';
import { decode, lsnOf, lsnText, statusUpdate } from '../../../src/connectors/sources/postgres/pgoutput.ts';
import { type DataType, decoderOf } from '../../../src/connectors/sources/postgres/values.ts';
import { settingsOf } from '../../../src/connectors/sources/settings.ts';
import { ValueError } from '../../../src/values/errors.ts';

function expectResultOr(kind: new (...args: never[]) => Error, parse: () => unknown): void {
  try {
    parse();
  } catch (error) {
    expect(error).toBeInstanceOf(kind);
  }
}

test('an LSN survives its text form, and is confirmed exactly', async () => {
  expect(lsnText(0x1_0000_00abn)).toBe('1/AB');
  await fc.assert(
    fc.property(
      fc.bigInt(0n, 2n ** 64n - 1n),
      (lsn) => statusUpdate(lsnOf(lsnText(lsn)), 0, false).readBigUInt64BE(9) === lsn,
    ),
  );
});

test('a truncated or random replication message fails with a RangeError', async () => {
  const message = (body: string) => Buffer.from(`w${'\0'.repeat(24)}${body}`, 'latin1');
  const update = message('U\0\0\0\x07K\0\x02t\0\0\0\x011nN\0\x02un');
  expect(decode(update)).toMatchObject({ oid: 7, before: ['1', undefined], after: [undefined, null] });
  for (let length = 0; length < update.length; length++)
    expect(() => decode(update.subarray(0, length))).toThrow(RangeError);
  const bodies = fc.string({ unit: fc.constantFrom(...'BCIUDRTMKONtnu\0\0\0\0\x01\xff'), size: 'medium' });
  await fc.assert(
    fc.property(bodies, (body) => expectResultOr(RangeError, () => decode(message(body)))),
    { numRuns: 500 },
  );
});

test('arrays and composite values keep every character, and other text fails with a ValueError', async () => {
  const text: DataType = { name: 'text', base: 0, modifier: -1, element: 0, delimiter: ',', attributes: [] };
  const types = new Map(
    [
      text,
      text,
      { ...text, element: 1 },
      { ...text, attributes: [{ name: 'a', type: 1, modifier: -1 }] },
    ].entries(),
  );
  const read = (oid: number, given: string) =>
    decoderOf(types, oid, -1, { format: 'rows', times: 'iso', jsonNull: 'reject' })(given);
  const property = fc.property(fc.string({ unit: fc.constantFrom(...'{}(),"\\ a\n', 'NULL') }), (item) => {
    expect(read(2, `{"${item.replace(/["\\]/g, '\\$&')}",NULL}`)).toEqual([item, null]);
    expect(read(3, `("${item.replace(/["\\]/g, '$&$&')}")`)).toEqual(new Map([['a', item]]));
    expectResultOr(ValueError, () => read(2, `{${item}`));
    expectResultOr(ValueError, () => read(3, `(${item}`));
  });
  await fc.assert(property, { numRuns: 300 });
});

test('a random outbox message is parsed, or fails with a ValueError', async () => {
  const names = fc.constantFrom(
    ...'topic queue key value valueBase64 headers id jobId at delayMs priority replace bullmq backoff receipt rerun'.split(
      ' ',
    ),
  );
  const messages = fc
    .dictionary(names, fc.jsonValue(), { maxKeys: 2 })
    .map((fields) => Buffer.from(JSON.stringify({ queue: 'q', value: 1, ...fields })));
  await fc.assert(
    fc.property(fc.oneof(messages, fc.uint8Array()), (bytes) =>
      expectResultOr(ValueError, () => parseMessage(bytes)),
    ),
    { numRuns: 500 },
  );
});

test('the outbox writes NaN as null and warns, unless it is told to reject it', async () => {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
  const query = vi.fn(async (..._: unknown[]) => ({ rows: [] }));
  const value = { ratio: Number.NaN };
  await outbox({ query }).add('q', value);
  await outbox({ query }).add('q', { ratio: null });
  expect(query.mock.calls).toEqual([query.mock.calls[0], query.mock.calls[0]]);
  expect(warn.mock.calls).toEqual([[expect.stringContaining('"ratio"'), { topic: 'q', count: 1 }]]);
  await expect(outbox({ query }, { json: { onLoss: 'throw' } }).add('q', value)).rejects.toThrow('"ratio"');
});

test.each([
  [undefined, {}, 'requires either value'],
  [{ a: new Set([1]) }, {}, 'Set'],
  [new Error('gone'), {}, 'Error'],
  [1, { delayMs: Number.NaN }, 'NaN'],
  [1, { delay: 5 }, '"delay" is not one of'],
  [1, { priority: 'urgent' }, 'priority'],
  [1, { priority: 1, key: 'a' }, 'numeric priority'],
  [1, { attempts: 2, deduplication: { id: 'a' } }, 'cannot be combined'],
  [1, { rerun: true }, 'requires a jobId'],
  [1, { backoff: { type: 'linear', delayMs: 1 } }, 'backoff.type'],
  [1, { at: '2030-01-01' }, 'with a zone'],
  [1, { headers: { 'odradek.delay.target': 'other' } }, 'reserved'],
])('the outbox rejects the job %j with %j before it reaches the database', async (value, options, part) => {
  const added = outbox({ query: () => expect.unreachable() }).add('q', value, options as never);
  await expect(added).rejects.toMatchObject({
    code: 'INVALID_RECORD',
    message: expect.stringContaining(part),
  });
});

test.each([
  [{ tables: [] }, 'set tables'],
  [{ name: "a'b" }, 'name: use'],
  [{ tables: [{ table: 't', exlude: [] }] }, 'did you mean exclude?'],
  [{ tables: ['t', 'public.t'] }, 'listed twice'],
  [{ tables: [{ table: 't', key: '{a}{b}' }] }, 'separator'],
  [{ outbox: { topics: ['s.source-state'] } }, 'used twice'],
  [{ format: 'rows', tables: [{ table: 't', unchangedToast: 'placeholder' }] }, 'requires format: debezium'],
])('the config %j is rejected', (changes, part) => {
  expect(() =>
    settingsOf({ kind: 'postgres', name: 's', url: 'postgres://', tables: ['t'], ...changes }),
  ).toThrow(part);
});

test('outbox().add writes deduplication as the fields that the sources of all releases read', async () => {
  const query = vi.fn(async (..._: unknown[]) => ({ rows: [] }));
  const jobs = outbox({ query });
  await jobs.add('q', 1, { deduplication: { id: 'a', ms: 5 } });
  await jobs.add('q', 1, { id: 'a', deduplicationMs: 5 });
  expect(query.mock.calls).toEqual([query.mock.calls[0], query.mock.calls[0]]);
  await expect(jobs.add('q', 1, { deduplication: { id: 'a' }, id: 'b' })).rejects.toThrow('combined');
});

test.each([
  [{ parent: { id: 'a', queue: 'bull:b' } }, 'parent is not available'],
  [{ repeat: { every: 5 } }, 'upsertJobScheduler'],
  [{ debounce: { id: 'a' } }, 'use deduplication'],
  [{ jobId: '7' }, 'jobId'],
  [{ jobId: 'a:b' }, 'jobId'],
  [{ jobId: 'odradek.a' }, 'reserved'],
  [{ priority: 1.5 }, 'priority'],
  [{ priority: -1 }, 'priority'],
  [{ delay: Number.NaN }, 'NaN'],
  [{ delay: 'soon' }, 'delay'],
  [{ backoff: { type: 'fixed', jitter: 2 } }, 'jitter'],
  [{ deduplication: {} }, 'deduplication.id'],
  [{ removeOnFail: { age: 'old' } }, 'age'],
  [{ sizeLimit: 3 }, 'sizeLimit'],
])('the outbox rejects a BullMQ job with %j before it reaches the database', async (options, part) => {
  const queue = outbox({ query: () => expect.unreachable() }).bullmq('q');
  await expect(queue.add('n', 'data', options as never)).rejects.toMatchObject({
    code: 'INVALID_RECORD',
    message: expect.stringContaining(part),
  });
});
