/** Every job runs, and no finished job runs again. Some need a retry or a redrive, one stays dead, and one never ends. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import { string, UnrecoverableError } from '../../../src/client/node.ts';
import { MARKER } from '../people.ts';
import { testRow } from '../row.ts';

const ENDLESS = 0;
/** It fails after a job that is redriven, whose dead letter can therefore be deleted from the disk. */
const UNDELIVERABLE = 11;
const BACKOFF_MS = 300;
const needsRetry = (n: number) => n % 6 === 2;
const needsRedrive = (n: number) => n % 6 === 3;

testRow('jobs', {
  inputs: ['emails'],
  grants: [
    { user: 'web', role: 'caller', name: 'emails' },
    { user: 'mailer', role: 'operator', name: 'emails' },
  ],
  create(ledger) {
    /** The guide advises handlers to be idempotent by `job.id`. */
    const itemsById = new Map<string, number>();
    const failedAtMs = new Map<number, number>();
    return {
      startWriter(site) {
        const emails = site.client('web').queue<number>('emails');
        return (n) => emails.add(n, { priority: n % 12 === 4 ? 'high' : 'normal' });
      },

      async startReaders(site) {
        const emails = site.client('mailer').queue<number>('emails');
        const stopping = new Promise<void>((resolve) => site.onClose(resolve));
        const worker = emails.work(
          async ({ id, value: n, attempt }, { postpone }) => {
            if ((itemsById.get(id) ?? n) !== n) ledger.problems.add('a job has the id of an earlier job');
            itemsById.set(id, n);
            const runs = ledger.ran(n);
            if (n === ENDLESS) await stopping.then(() => postpone(1));
            if (n === UNDELIVERABLE) throw ledger.failing(n, new UnrecoverableError('no such address'));
            if (needsRetry(n) && attempt === 1) {
              failedAtMs.set(n, Date.now());
              throw ledger.failing(n, new Error('busy'));
            }
            if (Date.now() - (failedAtMs.get(n) ?? 0) < BACKOFF_MS)
              ledger.problems.add('a retry did not wait');
            if (needsRedrive(n) && runs === 1) throw ledger.failing(n, new UnrecoverableError('outage'));
          },
          { concurrency: 4, attempts: 4, backoff: { type: 'fixed', delayMs: BACKOFF_MS, jitter: 0 } },
        );
        worker.on('completed', ({ job }) => ledger.finished(job.value));
        await worker.ready();
        site.repeat('the redrive', async () => {
          const { letters } = await emails.deadLetters.list();
          const curable = letters.filter(({ error }) => error?.includes('outage'));
          if (curable.some(({ value }) => ledger.isFinal(value as number)))
            ledger.problems.add('a redriven job is a dead letter again');
          await emails.deadLetters.redrive(curable);
          await sleep(300);
        });
      },

      async check(site) {
        const { letters } = await site.client().queue<number>('emails').deadLetters.list();
        const [{ offset: start }] = await site.admin.listOffsets(
          [{ topic: 'dlq.emails', partition: 0 }],
          'earliest',
        );
        const removals = await site.read('dlq.emails.removed', string);
        return [
          ...(start > 0 && removals.length === 1 ? [] : ['the redrives freed no disk space']),
          ...ledger.atLeastOnce('started jobs', ledger.startedItems),
          ...ledger.atLeastOnce(
            'completed jobs',
            ledger.finishedItems,
            (n) => n !== ENDLESS && n !== UNDELIVERABLE,
          ),
          ...ledger.exactlyOnce(
            'dead letters',
            letters.map(({ value }) => value as number),
            (n) => n === UNDELIVERABLE,
          ),
        ];
      },

      // The job follows one that never ends, and its dead letter follows one that stays.
      async addPerson(site) {
        const emails = site.client().queue<number>('emails');
        await emails.add(UNDELIVERABLE, { key: MARKER });
        const own = async () => (await emails.deadLetters.list()).letters.filter(({ key }) => key === MARKER);
        await expect.poll(own).toHaveLength(1);
        return { marker: MARKER, erase: async () => emails.deadLetters.purge(await own()) };
      },

      remove: ({ admin }) => admin.deleteQueue('emails'),
    };
  },
});
