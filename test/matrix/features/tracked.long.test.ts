/** Every tracked job and flow runs once and has its final status, which a page can follow without seeing the job. */
import { OdradekLive } from '../../../src/client/live/node.ts';
import { json, text, UnrecoverableError } from '../../../src/client/node.ts';
import { type Ledger, listed } from '../ledger.ts';
import { MARKER, NOT_DUE } from '../people.ts';
import { testRow } from '../row.ts';
import { isAbortedBySwitch, type Site } from '../site.ts';

interface Report {
  readonly n: number;
  readonly chapter?: number;
  readonly apiKey?: string;
}

const NO_STATUS = 'an acknowledged job has no status yet';
/** A lookup races with the commit before it, and needs this many tries to lose at least once. */
const DRAFTS = 500;
const isFlow = (n: number) => n % 4 === 1;
const isTransactional = (n: number) => n % 4 === 2;
const fails = (n: number) => n % 12 === 7;
const taskOf = ({ n, chapter }: Report) => (chapter === undefined ? `${n}` : `${n}/${chapter}`);

async function addDrafts(site: Site, ledger: Ledger): Promise<void> {
  const reports = site.client().queue('reports');
  const producer = site.client().producer({ transactionalId: 'drafts' });
  for (let draft = 0; draft < DRAFTS && !ledger.problems.has(NO_STATUS); draft++) {
    const options = { jobId: `draft-${draft}`, delayMs: 3_600_000 };
    await producer.transaction((transaction) => reports.add(null, { ...options, transaction }));
    if (!(await reports.getJob(options.jobId))) ledger.problems.add(NO_STATUS);
  }
}

testRow('tracked', {
  inputs: ['reports'],
  isIdempotent: true,
  grants: [
    { user: 'web', role: 'caller', name: 'reports', 'transactional-id': ['reports.web'] },
    { user: 'mailer', role: 'worker', name: 'reports' },
  ],
  create: (ledger) => ({
    // Only a tracked job creates the topic of the statuses, which the page needs.
    setUp: (site) => addDrafts(site, ledger),

    startWriter(site) {
      const client = site.client('web');
      const reports = client.queue<Report, number>('reports');
      const producer = client.producer({ transactionalId: 'reports.web' });
      let switches = 0;
      client.on('clusterReset', () => switches++);
      /** A switch can abort two transactions: one that is open at the freeze, and one that begins during it. */
      const repeated = async (commit: () => Promise<unknown>) => {
        const again = (error: unknown) => (isAbortedBySwitch(error) ? commit() : Promise.reject(error));
        await commit().catch(async (error) => {
          await again(error).catch(again);
          if (switches === 0) throw error;
        });
      };
      return async (n, hasReaders) => {
        const [jobId, value] = [`ada/${n}`, { n, apiKey: 'top-secret' }];
        // The id of a finished job is free, so sending that item again would add another job.
        const survivor = ledger.hasLostData && !hasReaders ? await reports.getJob(jobId) : undefined;
        if (survivor?.state === 'completed' || survivor?.state === 'failed') return;
        const children = [1, 2].map((chapter) => ({ value: { n, chapter } }));
        const commit = () => producer.transaction((tx) => reports.add(value, { jobId, transaction: tx }));
        if (isFlow(n)) await reports.addFlow({ jobId, value, children });
        else if (isTransactional(n)) await repeated(commit);
        else await reports.add(value, { jobId });
        if (!(await reports.getJob(jobId))) ledger.problems.add(NO_STATUS);
        // Under `odradek dev`, nothing is set up.
        if (n === 0 && !(await reports.getJob('draft-0'))) await addDrafts(site, ledger);
      };
    },

    async startReaders(site) {
      // `odradek/live` has no passwords, so the page is anonymous.
      const page = new OdradekLive({ edition: 2027, bootstrap: site.bootstrap });
      const follow = async () => {
        // Starting at the beginning includes the records that the previous release has written.
        for await (const { headers } of page.subscribe('reports.status', { value: json(), from: 'earliest' }))
          if (headers.some(({ value }) => text(value)?.includes('top-secret')))
            ledger.problems.add("a status reveals the job's value");
      };
      site.run('the page', follow(), () => page.close());

      const worker = site
        .client('mailer')
        .queue<Report, number>('reports')
        .work(
          async ({ value }, { progress, children }) => {
            const { n, chapter } = value;
            ledger.ran(n, taskOf(value));
            await progress({ n });
            if (fails(n)) throw ledger.failing(n, new UnrecoverableError('no data'));
            if (chapter !== undefined) return chapter;
            return isFlow(n) ? (await children()).reduce((sum, { result }) => sum + Number(result), n) : n;
          },
          { concurrency: 4 },
        );
      worker.on('completed', ({ job }) => ledger.finished(taskOf(job.value)));
      await worker.ready();
    },

    async check(site) {
      const reports = site.client().queue<Report, number>('reports');
      const wrong = async (n: number) => {
        const { state, result, progress } = (await reports.getJob(`ada/${n}`)) ?? {};
        const expected = fails(n) ? ['failed', undefined] : ['completed', isFlow(n) ? n + 3 : n];
        return `${[state, result]}` === `${expected}` && Object(progress).n === n ? [] : `${n} is ${state}`;
      };
      const deleted = await Promise.all(
        ledger.itemsThatAre('deleted').map((n) => reports.getJob(`ada/${n}`)),
      );
      return [
        ...ledger.atLeastOnce('completed jobs', ledger.finishedItems, (n) => !fails(n)),
        ...listed('statuses: wrong', (await Promise.all(ledger.required.map(wrong))).flat()),
        ...listed(
          'statuses: unexpected',
          deleted.flatMap((status) => status?.id ?? []),
        ),
      ];
    },

    async addPerson(site) {
      const reports = site.client().queue('reports');
      await reports.addFlow({ jobId: 'personal', value: MARKER, children: [{ value: MARKER, ...NOT_DUE }] });
      return { marker: MARKER, erase: () => reports.cancel('personal') };
    },

    remove: ({ admin }) => admin.deleteQueue('reports'),
  }),
});
