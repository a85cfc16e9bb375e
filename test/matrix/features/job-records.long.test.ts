/** Jobs with their own priority and attempts save a cursor, add a child and complete, and their records keep the value. */
import { randomUUID } from 'node:crypto';
import { listed } from '../ledger.ts';
import { MARKER, NOT_DUE } from '../people.ts';
import { testRow } from '../row.ts';

interface Import {
  readonly n: number;
  /** An item that is sent again after it has finished is another job. */
  readonly task: string;
  readonly step: 'read' | 'merge' | 'part';
}

const OWN_RETRIES = { attempts: 20, backoff: { type: 'fixed', delayMs: 50 } } as const;
const isPromoted = (n: number) => n % 3 === 1;

testRow('job-records', {
  inputs: ['imports'],
  isIdempotent: true,
  grants: [
    { user: 'web', role: 'caller', name: 'imports' },
    { user: 'mailer', role: 'worker', name: 'imports' },
  ],
  create: (ledger) => ({
    startWriter(site) {
      const imports = site.client('web').queue<Import, number>('imports');
      return async (n) => {
        const options = { jobId: `import-${n}`, priority: n % 5, ...OWN_RETRIES };
        await imports.add(
          { n, task: randomUUID(), step: 'read' },
          { ...options, delayMs: isPromoted(n) ? 3_600_000 : 0 },
        );
        if (isPromoted(n)) await imports.promote(options.jobId);
      };
    },

    async startReaders(site) {
      const imports = site.client('mailer').queue<Import, number>('imports');
      const worker = imports.work(
        async ({ id, value: { n, task, step } }, { update, children, waitForChildren }) => {
          if (step === 'part') return n;
          ledger.ran(n, task);
          if (step === 'read') {
            await update({ n, task, step: 'merge' });
            throw ledger.failing(n, new Error('interrupted'));
          }
          await waitForChildren();
          if ((await children()).length === 0)
            await imports.addChildren(id, [{ value: { n, task, step: 'part' } }]);
          await waitForChildren();
          return (await children<number>()).reduce((sum, { result = 0 }) => sum + result, 1);
        },
        { concurrency: 8 },
      );
      worker.on('completed', ({ job: { value } }) => value.step === 'merge' && ledger.finished(value.task));
      await worker.ready();
    },

    async check(site) {
      const imports = site.client().queue<Import, number>('imports');
      const { jobs } = await imports.listJobs({ state: 'completed', limit: 1_000 });
      const roots = jobs.filter(({ parent }) => parent === undefined);
      const wrong = roots.filter(({ value, result }) => value?.step !== 'merge' || result !== value.n + 1);
      return [
        ...ledger.exactlyOnce(
          'completed jobs',
          roots.map(({ value }) => value?.n ?? -1),
        ),
        ...listed(
          'records: wrong',
          wrong.map(({ id }) => id),
        ),
      ];
    },

    async addPerson(site) {
      const imports = site.client().queue('imports');
      await imports.add(MARKER, { jobId: 'personal', priority: 1, ...NOT_DUE });
      return { marker: MARKER, erase: () => imports.updateJob('personal', { value: 'anonymous' }) };
    },

    remove: ({ admin }) => admin.deleteQueue('imports'),
  }),
});
