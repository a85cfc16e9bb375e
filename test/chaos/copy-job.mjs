/** Copies the records of the topic `in` to `out`, exactly once: copy-job.mjs BOOTSTRAP TRANSACTIONAL_ID */
import { argv } from 'node:process';
import { Odradek } from '../../dist/client/node.js';

const [bootstrap, transactionalId] = argv.slice(2);
const client = new Odradek({ bootstrap });
const producer = client.producer({ transactionalId });
const consumer = client.consumer({ group: 'copiers', autoOffsetReset: 'earliest', autoCommit: false });
consumer.subscribe('in');
for (;;) {
  const records = await consumer.poll();
  if (records.length === 0) continue;
  try {
    await producer.transaction(async (tx) => {
      await tx.sendMany(records.map(({ partition, value }) => ({ topic: 'out', partition, value })));
      await tx.sendOffsets(consumer);
    });
  } catch (error) {
    if (['TRANSACTION_FENCED', 'TRANSACTION_UNFINISHED'].includes(error.code)) throw error;
    // The transaction was aborted, so rewind to the committed offsets.
    await consumer.unsubscribe();
    consumer.subscribe('in');
  }
}
