/** An outbox message, a command and a receipt, as the first release with them wrote them. Never change them. */
import { expect, test } from 'vitest';
import { parseMessage } from '../../src/connectors/outbox/message.ts';
import { receiptIn } from '../../src/queues/protocol/job-receipts.ts';
import { simulatedQueue } from '../queues/client/simulated-queue.ts';
import { claimableQueue } from '../queues/jobs/support.ts';

const MESSAGE =
  '{"queue":"mail","bullmq":{"name":"send","prefix":"app","timestamp":1000,"opts":{"jobId":"a","delay":5}},"value":7,"headers":{}}';
const COMMAND =
  'kdwAFxehYaF0wMDAwMDAwMDAwMCRnaRqb2JzpGpvYnPAxEB7ImlkIjoiYSIsIm5hbWUiOiJzZW5kIiwidmFsdWUiOiI3IiwiYWRkZWRBdCI6MTAwMCwicHJpb3JpdHkiOjJ9kMDAwMDAwMDAwMDAwMDAwMA=';
const RECEIPT = { key: 'odradek.receipt', value: Buffer.from('{"id":"a","token":"t"}') };
const JOB = { id: 'a', name: 'send', value: '7', addedAt: 1000 };

test('the message of a BullMQ job and a receipt keep their meaning', () => {
  expect(parseMessage(Buffer.from(MESSAGE))).toMatchObject({
    queue: 'app--3Amail',
    job: { ...JOB, delayMs: 5 },
  });
  expect(receiptIn([RECEIPT])).toEqual({ id: 'a', token: 't' });
});

test('a committed command adds its claimable job', async () => {
  const t = await simulatedQueue();
  const { session, add } = claimableQueue(t, 'jobs');
  await add(['first']);
  const record = { topic: 'jobs.status', key: 'odradek.command:t', value: Buffer.from(COMMAND, 'base64') };
  await t.run(t.client.producer({ transactionalId: 'source' }).transaction((tx) => tx.send(record)));
  await t.wait(100);
  expect(await t.run(session.query('job', { id: 'a' }))).toMatchObject({ ...JOB, priority: 2 });
});
