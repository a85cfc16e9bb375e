/** Every schedule keeps ticking, with exactly one job per tick. A removed schedule stays removed. */
import { listed } from '../ledger.ts';
import { MARKER } from '../people.ts';
import { testRow } from '../row.ts';

const EVERY_MS = 1_000;
/** The other items are removed at once, which keeps the number of jobs small. */
const isKept = (n: number) => n % 4 === 0;

testRow('schedules', {
  inputs: ['emails.delayed'],
  grants: [
    { user: 'web', role: 'caller', name: 'emails' },
    { user: 'mailer', role: 'worker', name: 'emails' },
  ],
  exceptions: {
    tracing: 'Each run of a schedule starts a new trace.',
    partitions: 'A delay topic has exactly one partition.',
  },
  create(ledger) {
    const ticks = new Map<number, Set<number>>();
    return {
      startWriter(site) {
        const emails = site.client('web').queue<number>('emails');
        return async (n) => {
          await emails.schedule(`digest-${n}`, n, isKept(n) ? { everyMs: EVERY_MS } : { cron: '@yearly' });
          if (!isKept(n)) await emails.unschedule(`digest-${n}`);
        };
      },

      async startReaders(site) {
        const worker = site
          .client('mailer')
          .queue<number>('emails')
          .work(
            ({ id, value: n }) => {
              ledger.ran(n, id);
              ticks.set(n, (ticks.get(n) ?? new Set()).add(Number(id.split('@')[1])));
            },
            { concurrency: 10 },
          );
        worker.on('completed', ({ job }) => ledger.finished(job.id));
        await worker.ready();
      },

      async check(site, sinceMs) {
        const scheduled: number[] = [];
        for await (const { id } of site.client().queue('emails').schedules())
          scheduled.push(Number(id.split('-')[1]));
        const ticksOf = (n: number) => [...(ticks.get(n) ?? [])].sort((a, b) => a - b);
        const hasGap = (n: number) =>
          ticksOf(n).some((tick, at, all) => at > 0 && tick - all[at - 1] !== EVERY_MS);
        const ticking = [...ticks.keys()].filter((n) => ticksOf(n).some((tick) => tick > sinceMs));
        // A loss can separate a schedule from its removal.
        const doubtful = ledger.itemsThatAre('doubtful');
        return [
          ...ledger.exactlyOnce(
            'schedules',
            scheduled.filter((n) => !doubtful.includes(n)),
            isKept,
          ),
          ...ledger.atLeastOnce('ticking schedules', ticking, isKept),
          ...listed('schedules that skipped a tick', ledger.required.filter(hasGap)),
        ];
      },

      async addPerson(site) {
        const emails = site.client().queue('emails');
        await emails.schedule(MARKER, MARKER, { cron: '@yearly' });
        return { marker: MARKER, erase: () => emails.unschedule(MARKER) };
      },

      remove: ({ admin }) => admin.deleteQueue('emails'),
    };
  },
});
