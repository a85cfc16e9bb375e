/** Opens a queue with the defaults, which sync jobs and acknowledgements to disk. */
export function open(require, bootstrap) {
  const { Odradek, json } = require('odradek');
  const client = new Odradek({ bootstrap });
  const queue = client.queue('jobs', { value: json() });
  return {
    add: (value) => queue.add(value),
    addMany: (jobs) => queue.addMany(jobs.map(({ value, dueMs }) => ({ value, at: dueMs }))),
    addTracked: (jobs) => queue.addMany(jobs),
    countWaiting: async () => (await queue.countJobs()).waiting,
    work: (handle, concurrency) => queue.work(async ({ value }) => handle(value), { concurrency }),
    async serve(name, concurrency, onCompleted) {
      const own = client.queue(name);
      const worker = own.work(async () => {}, { concurrency });
      worker.on('completed', onCompleted);
      await worker.ready();
      return { add: (value, options) => own.add(value, options), close: () => own.close() };
    },
  };
}
