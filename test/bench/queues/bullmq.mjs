/** Opens a BullMQ queue on Valkey's port or Odradek's URL. Finished jobs are removed, as in the other systems. */
export async function open(require, address) {
  const { Queue, Worker, setDefaultBackendFactory } = require('bullmq');
  const isOdradek = address.startsWith('ws://');
  // A restart is measured without the client's backoff.
  const connection = isOdradek ? {} : { host: '127.0.0.1', port: Number(address), retryStrategy: () => 50, maxRetriesPerRequest: null, maxLoadingRetryTime: 50 };
  if (isOdradek) {
    const { odradekBackend } = await import('odradek/bullmq');
    setDefaultBackendFactory(odradekBackend({ bootstrap: address }));
  }
  const queue = new Queue('jobs', { connection, defaultJobOptions: { removeOnComplete: true } });
  const jobOf = ({ value, dueMs }) => {
    const timestamp = Date.now();
    return { name: 'job', data: value, opts: dueMs ? { timestamp, delay: dueMs - timestamp } : {} };
  };
  // A call that fails rejects anyway.
  queue.on('error', () => {});
  await queue.waitUntilReady();
  return {
    add: (value) => queue.add('job', value),
    addMany: (jobs) => queue.addBulk(jobs.map(jobOf)),
    addTracked: (jobs) => queue.addBulk(jobs.map(jobOf)),
    countWaiting: () => queue.getWaitingCount(),
    work: (handle, concurrency) =>
      new Worker('jobs', async ({ data }) => handle(data), { connection, concurrency }),
    async serve(name, concurrency, onCompleted) {
      const own = new Queue(name, { connection, defaultJobOptions: { removeOnComplete: true } });
      const worker = new Worker(name, async () => {}, { connection, concurrency });
      worker.on('completed', onCompleted);
      await Promise.all([own.waitUntilReady(), worker.waitUntilReady()]);
      return {
        add: (value, options) => own.add('job', value, options),
        close: () => Promise.all([worker.close(), own.close()]),
      };
    },
  };
}
