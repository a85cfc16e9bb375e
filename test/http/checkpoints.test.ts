import { createHash } from 'node:crypto';
import { expect, test } from 'vitest';
import { SimWorld } from '../../chaos/sim/world.ts';
import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import { LeaderClient, type SendToNode } from '../../src/core/cluster/metadata/leader-client.ts';
import { silentMeter } from '../../src/core/platform/metrics/silent-meter.ts';
import { RecordBatchBuilder } from '../../src/core/protocol/records/record-batch-builder.ts';
import { Checkpoints, CURSORS_TOPIC } from '../../src/http/checkpoints.ts';
import { cursorText } from '../../src/http/cursor.ts';
import type { HttpApiHost } from '../../src/http/host.ts';
import { Leaders } from '../../src/http/leaders.ts';
import { EMPTY_IMAGE } from '../../src/node/metadata.ts';
import { topicRecords } from '../core/cluster/coordinator/support/fakes.ts';

const topicId = 'AQEBAQEBAQEBAQEBAQEBAQ';
const cursor = { topicId, positions: new Map([[3, { offset: 7, leaderEpoch: 1 }]]) };

/** Resolves the checkpoint at offset 0, through a leader whose first response to Fetch is empty. */
function resume(endOffset: number, isLagging = false) {
  const world = new SimWorld({ seed: 1 });
  const { clock, timers } = world.node('n').platform;
  let isCurrent = !isLagging;
  const confirm = async () => {
    isCurrent = true;
  };
  const image = () =>
    !isCurrent
      ? EMPTY_IMAGE
      : EMPTY_IMAGE.apply(topicRecords(CURSORS_TOPIC, topicId, 1, { replicas: [1], leader: 1 }), 1);
  const value = Buffer.from(cursorText(cursor));
  const builder = new RecordBatchBuilder({ sizeBytesMax: 1000 });
  builder.tryAppend({ timestamp: 0, key: null, value });
  const fetched = endOffset > 0 ? [[], [builder.build()]] : [[], []];
  const send = (async (_, api) =>
    api.name === 'Fetch'
      ? { responses: [{ partitions: [{ errorCode: 0, logStartOffset: 0, records: fetched.shift() }] }] }
      : { topics: [{ partitions: [{ errorCode: 0, offset: endOffset }] }] }) as SendToNode;
  const host = {
    meter: silentMeter,
    context: { clock, image, logger: silentLogger, catchUp: { confirm } },
    leaders: new LeaderClient({
      clock,
      timers,
      image,
      send,
      timeoutMs: 1000,
      isConnectionError: () => false,
    }),
  } as unknown as HttpApiHost;
  const checkpoint = `0.${createHash('sha256').update(value).digest().toString('base64url', 0, 12)}`;
  return world.settle(
    new Checkpoints(host, new Leaders(host)).resolve({ topicId, checkpoint, positions: new Map() }),
  );
}

test('a stream resumes once the high watermark of a new leader has reached its checkpoint', async () => {
  expect(await resume(1)).toEqual(cursor);
});

test('a stream resumes on a node that did not know the topic of the checkpoints', async () => {
  expect(await resume(1, true)).toEqual(cursor);
});

test('a checkpoint beyond the end of the log is rejected', async () => {
  await expect(resume(0)).rejects.toMatchObject({ status: 410 });
});
