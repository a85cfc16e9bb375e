/** Every caller gets the result or the failure of its own request. */
import { UnrecoverableError } from '../../../src/client/node.ts';
import { personInPlainJob } from '../people.ts';
import { testRow } from '../row.ts';

const fails = (n: number) => n % 6 === 4;

testRow('requests', {
  inputs: ['thumbnails', 'thumbnails.replies'],
  grants: [
    { user: 'web', role: 'caller', name: 'thumbnails' },
    { user: 'mailer', role: 'worker', name: 'thumbnails' },
  ],
  create: (ledger) => ({
    startWriter(site) {
      const thumbnails = site.client('web').queue<number, string>('thumbnails');
      return async (n, hasReaders) => {
        if (!hasReaders) return thumbnails.add(n);
        const reply = await thumbnails.request(n).catch(({ code }) => code);
        if (reply !== (fails(n) ? 'JOB_FAILED' : `small-${n}`))
          throw new Error(`request ${n} ended with ${reply}`);
        return reply;
      };
    },

    async startReaders(site) {
      const worker = site
        .client('mailer')
        .queue<number, string>('thumbnails')
        .work(({ value: n }) => {
          ledger.ran(n);
          if (fails(n)) throw ledger.failing(n, new UnrecoverableError('not an image'));
          return `small-${n}`;
        });
      worker.on('completed', ({ job }) => ledger.finished(job.value));
      worker.on('failed', ({ job, willRetry }) => willRetry || ledger.finished(job.value));
      await worker.ready();
    },

    check: () => ledger.atLeastOnce('finished requests', ledger.finishedItems),

    addPerson: (site) => personInPlainJob(site, 'thumbnails', ledger),

    remove: ({ admin }) => admin.deleteQueue('thumbnails'),
  }),
});
