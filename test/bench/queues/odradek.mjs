/** Opens a queue with the defaults, which sync jobs and acknowledgements to disk. */
export function open(require, bootstrap) {
  const { Odradek, json } = require('odradek');
  const queue = new Odradek({ bootstrap }).queue('jobs', { value: json() });
  return {
    add: (value) => queue.add(value),
    addMany: (jobs) => queue.addMany(jobs.map(({ value, dueMs }) => ({ value, at: dueMs }))),
    work: (handle, concurrency) => queue.work(async ({ value }) => handle(value), { concurrency }),
  };
}
