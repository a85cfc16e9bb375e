/** Opens a BullMQ queue. Finished jobs are removed, as in the other systems. */
export async function open(require, port) {
  const { Queue, Worker } = require('bullmq');
  const connection = { host: '127.0.0.1', port: Number(port) };
  const queue = new Queue('jobs', { connection, defaultJobOptions: { removeOnComplete: true } });
  const jobOf = ({ value, dueMs }) => {
    const timestamp = Date.now();
    return { name: 'job', data: value, opts: dueMs ? { timestamp, delay: dueMs - timestamp } : {} };
  };
  await queue.waitUntilReady();
  return {
    add: (value) => queue.add('job', value),
    addMany: (jobs) => queue.addBulk(jobs.map(jobOf)),
    work: (handle, concurrency) =>
      new Worker('jobs', async ({ data }) => handle(data), { connection, concurrency }),
  };
}
