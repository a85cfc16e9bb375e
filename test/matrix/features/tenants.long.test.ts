/** Three tenants take turns, within their limits, beside a fourth whose backlog is postponed. */
import { setTimeout as sleep } from 'node:timers/promises';
import { personInPlainJob } from '../people.ts';
import { testRow } from '../row.ts';

const TENANTS = 4;
const isThrottled = (n: number) => n % 2 === 1;

testRow('tenants', {
  inputs: ['exports'],
  grants: [
    { user: 'web', role: 'caller', name: 'exports' },
    { user: 'exporter', role: 'worker', name: 'exports' },
  ],
  create: (ledger) => ({
    startWriter(site) {
      const exports = site.client('web').queue<number>('exports');
      return (n) =>
        exports.add(n, {
          key: isThrottled(n) ? 'throttled' : `tenant-${n % (TENANTS - 1)}`,
          priority: n % 10 === 4 ? 'high' : 'normal',
        });
    },

    async startReaders(site) {
      const running = new Map<string | null, AbortSignal>();
      const worker = site
        .client('exporter')
        .queue<number>('exports')
        .work(
          async ({ key, value: n }, { postpone, signal }) => {
            if (isThrottled(n)) postpone(3_600_000, { scope: 'key' });
            ledger.ran(n);
            if (running.get(key)?.aborted === false) ledger.problems.add('a tenant exceeded its concurrency');
            running.set(key, signal);
            await sleep(10);
            running.delete(key);
          },
          { concurrency: 8, keyConcurrency: 1, keyRateLimit: { jobs: 20, intervalMs: 500 } },
        );
      worker.on('completed', ({ job }) => ledger.finished(job.value));
      await worker.ready();
    },

    check: async () => ledger.atLeastOnce('completed jobs', ledger.finishedItems, (n) => !isThrottled(n)),

    addPerson: (site) => personInPlainJob(site, 'exports', ledger),

    remove: ({ admin }) => admin.deleteQueue('exports'),
  }),
});
