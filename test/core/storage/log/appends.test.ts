import { describe, expect, test } from 'vitest';
import {
  ATTRIBUTE,
  FIELD,
  stampBatch,
  stampProducer,
} from '../../../../src/core/protocol/records/record-batch.ts';
import { decodeRecords } from '../../../../src/core/protocol/records/record-decoder.ts';
import { batch, TestNode } from './support.ts';

const code = (name: string) => expect.objectContaining({ code: name });

describe('appends', () => {
  test('reject invalid client batches without changing the log', async () => {
    const node = new TestNode(1, { maxMessageBytes: 200 });
    const log = await node.openLog();
    const corrupt = batch(['a']);
    corrupt[65] = (corrupt[65] ?? 0) ^ 1;
    expect(() => log.appendAsLeader(corrupt, 1, 0)).toThrow(code('CORRUPT_MESSAGE'));
    expect(() => log.appendAsLeader(new Uint8Array(0), 1, 0)).toThrow(code('CORRUPT_MESSAGE'));
    expect(() => log.appendAsLeader(batch(['a']).slice(0, -1), 1, 0)).toThrow(code('CORRUPT_MESSAGE'));
    expect(() => log.appendAsLeader(batch(['x'.repeat(300)]), 1, 0)).toThrow(code('MESSAGE_TOO_LARGE'));
    const producer = { producerId: 1, producerEpoch: 0, baseSequence: 0 };
    const two = Buffer.concat([batch(['a'], producer), batch(['b'], { ...producer, baseSequence: 1 })]);
    expect(() => log.appendAsLeader(two, 1, 0)).toThrow(code('INVALID_RECORD'));
    const erased = batch(['a']);
    erased[FIELD.attributes] = ATTRIBUTE.erased >> 8;
    stampProducer(erased, 0, producer);
    expect(() => log.appendAsLeader(erased, 1, 0)).toThrow(code('INVALID_RECORD'));
    expect(log.logEndOffset).toBe(0);
  });

  test('by a follower must start at its log end offset', async () => {
    const node = new TestNode(2);
    const log = await node.openLog();
    const at = (offset: number, epoch: number) => {
      const bytes = batch([`${offset}`]);
      stampBatch(bytes, 0, offset, epoch);
      return bytes;
    };
    const whole = Buffer.concat([at(0, 1), at(1, 2), at(2, 2).subarray(0, 40)]);
    expect(log.appendAsFollower(whole)).toEqual({ lastOffset: 1 });
    expect(() => log.appendAsFollower(at(3, 2))).toThrow(code('CORRUPT_MESSAGE'));
    expect(() => log.appendAsFollower(at(2, 1))).toThrow(code('CORRUPT_MESSAGE'));
    expect(log.epochs).toEqual([
      { epoch: 1, startOffset: 0 },
      { epoch: 2, startOffset: 1 },
    ]);
    // This replica led epoch 5 without writing a record. The next leader's log continues in epoch 2
    // (KIP-279).
    log.beginEpoch(5);
    expect(log.latestEpoch).toBe(5);
    await node.settle(log.truncateTo(2));
    expect(log.latestEpoch).toBe(2);
    log.beginEpoch(5);
    log.appendAsFollower(at(2, 2));
    expect(log.latestEpoch).toBe(2);
  });

  test('use the broker timestamp with LogAppendTime', async () => {
    const node = new TestNode(3, { timestampType: 'LogAppendTime' });
    const log = await node.openLog();
    log.appendAsLeader(batch(['a'], { timestamp: 5 }), 1, 777);
    await node.sync(log);
    const again = await node.reopenLog('power');
    const { records } = await node.read(again, 0);
    expect(decodeRecords(records[0] ?? new Uint8Array(0))[0]?.timestamp).toBe(777);
  });

  test('roll segments by size and by time', async () => {
    const node = new TestNode(1, { segmentBytes: 300, segmentMs: 1000 });
    const log = await node.openLog();
    for (let i = 0; i < 6; i++) log.appendAsLeader(batch(['x'.repeat(60)]), 1, 0);
    expect(log.segmentCount).toBe(3);
    log.appendAsLeader(batch(['late']), 1, 2000);
    expect(log.segmentCount).toBe(4);
    await node.sync(log);
    expect([...node.node.disk.files().keys()].filter((path) => path.endsWith('.log')).length).toBe(4);
  });
});
