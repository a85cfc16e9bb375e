/** A delayed job runs once when it is due, and stays listed until then. A cancelled one or a duplicate never runs. */

import { personInDelayedJob } from '../people.ts';
import { testRow } from '../row.ts';

interface Reminder {
  readonly n: number | null;
  readonly dueMs: number;
}

const HOUR_MS = 3_600_000;
/** A busy queue always has a job that is about to be due. */
const BACKGROUND_SECONDS = 90;
const isCancelled = (n: number) => n % 6 === 4;
const isDistant = (n: number) => n % 6 === 5;

testRow('delayed', {
  inputs: ['emails.delayed'],
  grants: [
    { user: 'web', role: 'caller', name: 'emails' },
    { user: 'mailer', role: 'worker', name: 'emails' },
  ],
  exceptions: { partitions: 'A delay topic has exactly one partition.' },
  create: (ledger) => ({
    startWriter(site) {
      const emails = site.client('web').queue<Reminder>('emails');
      return async (n) => {
        if (n === 0)
          await emails.addMany(
            Array.from({ length: BACKGROUND_SECONDS }, (_, at) => ({
              value: { n: null, dueMs: 0 },
              delayMs: 1000 * at,
            })),
          );
        const delayMs = isCancelled(n) || isDistant(n) ? HOUR_MS : 200 * (n % 4);
        const add = () => emails.add({ n, dueMs: Date.now() + delayMs }, { id: `reminder-${n}`, delayMs });
        await add();
        if (!(await add()).duplicate) ledger.problems.add('an id was accepted twice');
        if (isCancelled(n) && !(await emails.cancel(`reminder-${n}`)))
          ledger.problems.add('a cancellation failed');
      };
    },

    async startReaders(site) {
      const worker = site
        .client('mailer')
        .queue<Reminder>('emails')
        .work(({ value: { n, dueMs } }) => {
          if (Date.now() < dueMs) ledger.problems.add('a job ran early');
          if (n !== null) ledger.ran(n);
        });
      worker.on('completed', ({ job: { value } }) => value.n === null || ledger.finished(value.n));
      await worker.ready();
    },

    async check(site) {
      const waiting: number[] = [];
      for await (const { id } of site.client().queue('emails').delayed())
        if (id.startsWith('reminder-')) waiting.push(Number(id.slice('reminder-'.length)));
      // A loss can separate a job from its cancellation.
      const doubtful = ledger.itemsThatAre('doubtful').filter(isCancelled);
      return [
        ...ledger.atLeastOnce(
          'completed jobs',
          ledger.finishedItems,
          (n) => !isCancelled(n) && !isDistant(n),
        ),
        ...ledger.exactlyOnce(
          'delayed jobs',
          waiting.filter((n) => !doubtful.includes(n)),
          isDistant,
        ),
      ];
    },

    addPerson: (site) => personInDelayedJob(site, 'emails'),

    remove: ({ admin }) => admin.deleteQueue('emails'),
  }),
});
