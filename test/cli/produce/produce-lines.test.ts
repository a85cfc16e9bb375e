import { expect, test } from 'vitest';
import type { InputOptions } from '../../../src/cli/produce/input-reader.ts';
import { checkAll, type LineProducer, LineSender } from '../../../src/cli/produce/produce-lines.ts';
import { recordsOf, sourceOf } from '../support/input.ts';

/** A producer that acknowledges immediately, and rejects the record at index `failAt`. */
class FakeProducer implements LineProducer {
  readonly sent: string[] = [];
  readyCalls = 0;
  failAt = -1;

  async send({ value }: { value: Uint8Array | null }): Promise<{ offset: number }> {
    this.sent.push(Buffer.from(value ?? []).toString());
    if (this.sent.length - 1 === this.failAt) throw new Error('rejected by the broker');
    return { offset: this.sent.length - 1 };
  }

  async ready(): Promise<void> {
    this.readyCalls++;
  }

  async flush(): Promise<void> {}
}

const lines = (options: InputOptions, chunks: string[][]) =>
  recordsOf(sourceOf(chunks.map((chunk) => `${chunk.join('\n')}\n`)), options);
const input = (...chunks: string[][]) => lines({}, chunks);

test('each line is sent once there is room, in order, and counted when acknowledged', async () => {
  const producer = new FakeProducer();
  const sender = new LineSender(producer, 't');
  await sender.sendAll(input(['a', 'bc'], [''], ['d']));
  expect(producer.sent).toEqual(['a', 'bc', '', 'd']);
  expect(producer.readyCalls).toBe(4);
  expect(sender.summary).toMatchObject({ records: 4, bytes: 4 });
});

test('empty input gives an empty summary', async () => {
  const sender = new LineSender(new FakeProducer(), 't');
  await sender.sendAll(input());
  expect(sender.summary).toEqual({
    records: 0,
    bytes: 0,
    seconds: 0,
    recordsPerSecond: 0,
    p50Ms: null,
    p99Ms: null,
  });
});

test('a rejected record stops the sender and is not counted', async () => {
  const producer = new FakeProducer();
  producer.failAt = 1;
  const sender = new LineSender(producer, 't');
  await expect(sender.sendAll(input(['a', 'b'], ['c'], ['d', 'e']))).rejects.toThrow(
    'rejected by the broker',
  );
  expect(sender.summary.records).toBe(producer.sent.length - 1);
  expect(producer.sent.length).toBeLessThan(5);
});

test('an invalid line stops the sender before its batch, and the error says where to resume', async () => {
  const producer = new FakeProducer();
  const failed = (...chunks: string[][]) =>
    new LineSender(producer, 't').sendAll(lines({ keySeparator: ':' }, chunks));
  await expect(failed(['a:1', 'bad', 'c:2'])).rejects.toThrow(
    'line 2 has no key separator ":"; nothing was sent',
  );
  expect(producer.sent).toEqual([]);
  await expect(failed(['a:1', '', 'b:2'], ['c:3', 'bad'])).rejects.toThrow(
    'line 5 has no key separator ":"; lines 1 to 3 were sent: resume from line 4 to avoid duplicates',
  );
  expect(producer.sent).toEqual(['1', '2']);
});

test('a rejected record is reported with its line number', async () => {
  const producer = new FakeProducer();
  producer.failAt = 1;
  const sender = new LineSender(producer, 't');
  await expect(
    sender.sendAll(lines({ input: 'json' }, [['{"value":"a"}', '', '{"value":"b"}']])),
  ).rejects.toThrow('from line 3 onward were not all acknowledged: rejected by the broker');
});

test('a file is validated completely before sending', async () => {
  const keyed = (...chunks: string[][]) => lines({ keyField: 'id' }, chunks);
  await checkAll(keyed(['{"id":1}', ''], ['{"id":2}']));
  await expect(checkAll(keyed(['{"id":1}', ''], ['{"ID":2}']))).rejects.toThrow(
    'line 3 has no field "id"; nothing was sent',
  );
});

test('an aborted input is not an error', async () => {
  async function* aborted() {
    yield* input(['a']);
    throw new DOMException('aborted', 'AbortError');
  }
  const sender = new LineSender(new FakeProducer(), 't');
  await sender.sendAll(aborted());
  expect(sender.summary.records).toBe(1);
});
