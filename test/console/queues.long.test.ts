/** Operates job queues through the console, in Chromium. */

import { Queue as BullQueue } from 'bullmq';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { type Odradek, type Queue, UnrecoverableError } from '../../src/client/node.ts';
import { FEATURE_LEVEL } from '../../src/core/protocol/feature-levels.ts';
import { odradekBackend } from '../../src/integrations/bullmq/index.ts';
import { startCluster } from '../../src/testing/index.ts';
import { chromium, collectPageErrors, launch } from '../browser/support/chromium.ts';
import { accessibilityViolationsOf } from './accessibility.ts';

const STEP_TIMEOUT_MS = 60_000;
const HOUR_MS = 3_600_000;
const MARKUP = '<img src=x onerror=alert(1)>';

describe.skipIf(!chromium)("the console's queues (needs chromium)", { timeout: 180_000 }, () => {
  let cluster: Awaited<ReturnType<typeof startCluster>>;
  let browser: Browser;
  let client: Odradek;
  let page: Page;

  beforeAll(async () => {
    browser = await launch();
  }, 60_000);
  afterAll(() => browser?.close(), 60_000);

  beforeEach(async () => {
    cluster = await startCluster({ config: { security: { acls: true, superUsers: ['User:ANONYMOUS'] } } });
    client = cluster.client();
    page = await browser.newPage();
    page.setDefaultTimeout(STEP_TIMEOUT_MS);
    const pageErrors = collectPageErrors(page);
    return async () => {
      await page.close();
      await cluster.stop();
      expect(pageErrors).toEqual([]);
    };
  }, 60_000);

  const open = (route = '') => page.goto(`${cluster.node(1).url.replace(/^ws/, 'http')}/#/${route}`);
  const click = (name: string) => page.getByRole('button', { name, exact: true }).last().click();
  const follow = (name: string) => page.getByRole('link', { name, exact: true }).click();
  const confirm = async (action: string) => {
    await click(`${action}…`);
    await click(action);
  };
  const eventually = <T>(read: () => Promise<T>) => expect.poll(() => read(), { timeout: STEP_TIMEOUT_MS });
  const counts = (queue: Queue) => eventually(() => queue.describe());
  /** Polls the texts in a column of a table. The first column is 1. */
  const column = (name: string, at: number) =>
    eventually(() => page.getByRole('table', { name }).locator(`td:nth-child(${at})`).allTextContents());
  const fact = (title: string) =>
    eventually(() => page.locator(`dt:text-is("${title}") + dd`).last().textContent());
  const expectAccessible = async () => expect(await accessibilityViolationsOf(page)).toEqual([]);

  test('lists the jobs that BullMQ has added, and shows their names and logs as text', async () => {
    const bull = new BullQueue('mails', { connection: {} }, odradekBackend(client));
    await bull.addBulk([
      { name: 'bounce', data: 'bad' },
      { name: 'digest', data: 2, opts: { delay: HOUR_MS } },
    ]);
    const queue = client.queue('mails');
    const worker = queue.work((_, { log }) =>
      log(MARKUP).then(() => Promise.reject(new Error('no mailbox'))),
    );
    await new Promise((resolve) => worker.on('failed', resolve));
    await worker.close();
    await bull.add('welcome', { to: 'ada' });
    await bull.close();
    await open('queues/mails');
    await column('Jobs', 2).toEqual(['welcome']);
    await follow('Delayed (1)');
    await column('Jobs', 2).toEqual(['digest']);
    await follow('Dead letters (1)');
    await click('1');
    await fact('Name').toBe('bounce');
    await fact('Log').toBe(MARKUP);
    await fact('Stack').toContain('Error: no mailbox');
    await expectAccessible();
  });

  test('counts and lists each job of a mixed queue once', async () => {
    const bull = new BullQueue('mails', { connection: {} }, odradekBackend(client));
    const queue = cluster.client({ allJobs: true }).queue('mails');
    await Promise.all([bull.add('bounce', 'bad'), queue.add('bad')]);
    await fail(queue, 2);
    await bull.add('welcome', 'bull');
    await bull.upsertJobScheduler('yearly', { pattern: '0 0 1 7 *' });
    await bull.close();
    await queue.add(7, { jobId: 'a' });
    await queue.add('plain');
    await queue.add('later', { delayMs: HOUR_MS });
    await open('queues');
    await column('Queues', 6).toEqual(['2']);
    await column('Queues', 8).toEqual(['2']);
    await follow('mails');
    await column('Jobs', 5).toEqual(['7', '"bull"', '"plain"']);
    await follow('Delayed (2)');
    await column('Jobs', 5).toEqual(['"later"', '{}']);
    await follow('Schedules (1)');
    await column('Schedules', 1).toEqual(['yearly']);
    await follow('Dead letters (2)');
    await eventually(() => page.locator('.dead-letters li').count()).toBe(2);
    await page.getByRole('button', { name: 'Redrive all' }).click();
    await click('Redrive');
    await counts(queue).toMatchObject({ dead: 0, waiting: 5 });
  });

  test('shows the keys with the largest backlogs as text', async () => {
    const queue = client.queue('reports');
    await queue.configure({ fairness: 'key' });
    await queue.addMany([MARKUP, 'a\u202eb', MARKUP, 'a\u202eb', MARKUP].map((key) => ({ key, value: 1 })));
    await queue.add(1);
    await open('queues/reports');
    await column('Keys', 1).toEqual([MARKUP, 'a\\u202eb', 'no key']);
    await column('Keys', 2).toEqual(['3', '2', '1']);
    await expectAccessible();
  });

  test("accepts and shows BullMQ's names of queues", async () => {
    const bull = new BullQueue('{mail}', { connection: {} }, odradekBackend(client));
    await Promise.all([bull.add('welcome', 1), client.queue('mail').add(1)]);
    await bull.close();
    await open('queues?q={ma');
    await column('Queues', 1).toEqual(['{mail}']);
    await follow('{mail}');
    await eventually(() => page.title()).toBe('{mail} · Queues · Odradek');
    await click('Drain…');
    await page.getByRole('dialog', { name: 'Drain {mail}' }).getByRole('textbox').fill('{mail}');
    await click('Discard permanently');
    await fact('Waiting').toBe('0');
    await open('queues/--7Bmail--7D');
    await page.getByRole('heading', { name: '{mail}' }).waitFor();
  });

  /** Runs the jobs of a queue until `dead` of them have failed. Jobs with the value `fine` complete. */
  async function fail(queue: Queue, dead: number): Promise<void> {
    const worker = queue.work(({ value }) => {
      if (value !== 'fine') throw new UnrecoverableError(`no mailbox ${MARKUP}`);
    });
    worker.on('failed', () => {});
    await counts(queue).toMatchObject({ dead, waiting: 0, running: 0 });
    await worker.close();
  }

  async function logInAsViewer(resources: readonly ('topic' | 'group')[]) {
    await client.admin().setPassword('viewer', 'only looking');
    await client
      .admin()
      .createAcls(
        resources.flatMap((resource) =>
          (['read', 'describeConfigs'] as const).map(
            (operation) =>
              ({ permission: 'allow', principal: 'User:viewer', operation, resource, name: '*' }) as const,
          ),
        ),
      );
    await click('Log in');
    await page.getByLabel('User', { exact: true }).fill('viewer');
    await page.getByLabel('Password').fill('only looking');
    await click('Log in');
    await page.getByRole('button', { name: 'Log out viewer' }).waitFor();
  }

  test('shows rates and dead letters, and retries, redrives and purges them', async () => {
    const queue = client.queue('emails');
    await queue.add('fine');
    for (const id of ['first', 'second', 'third']) await queue.add({ to: MARKUP }, { id });
    await queue.add({}, { delayMs: HOUR_MS });
    await fail(queue, 3);

    await open('queues');
    await column('Queues', 7).toEqual(['1']);
    await column('Queues', 8).toEqual(['3']);
    await expectAccessible();
    await open();
    await follow('3 dead letters: emails');
    await page.getByText(`no mailbox ${MARKUP}`).nth(2).waitFor();
    await expectAccessible();
    await click('third');
    await fact('Error').toContain(MARKUP);
    await confirm('Retry this job');
    await counts(queue).toMatchObject({ dead: 2, waiting: 1 });
    await page.getByLabel('Select second').check();
    await click('Redrive 1 selected');
    await click('Redrive');
    await counts(queue).toMatchObject({ dead: 1, waiting: 2, delayed: 1 });
    await click('Purge all');
    await page.getByRole('dialog').getByRole('textbox').fill('emails');
    await click('Purge permanently');
    await page.getByText('There are no dead letters').waitFor();
  });

  test('lists, shows and cancels jobs, and pauses and drains their queue', async () => {
    const queue = client.queue('videos');
    await queue.configure();
    for (const jobId of ['intro', 'outro']) await queue.add({ file: `${jobId}.mp4` }, { jobId });

    await open('queues/videos');
    await follow('intro');
    await page.getByRole('dialog').getByText('intro.mp4').waitFor();
    await expectAccessible();
    await confirm('Cancel this job');
    await counts(queue).toMatchObject({ waiting: 1 });
    await confirm('Pause');
    await page.getByRole('button', { name: 'Resume…' }).waitFor();
    await click('Drain…');
    await page.getByRole('dialog').getByRole('textbox').fill('videos');
    await click('Discard permanently');
    await page.getByText('There are no unfinished jobs').waitFor();
    await page.getByLabel('Job id').fill('outro');
    await click('Find');
    await fact('State').toBe('cancelled');
  });

  test('adds a job, pages through delayed jobs, and removes a schedule', async () => {
    const queue = client.queue('reports');
    await queue.addMany(
      Array.from({ length: 51 }, (_, n) => ({
        id: `later-${n}`,
        value: MARKUP,
        delayMs: HOUR_MS + n * 1_000,
      })),
    );
    await queue.schedule('daily', { kind: 'sales' }, { cron: '0 9 1 1 *', timeZone: 'Europe/Berlin' });
    await queue.schedule('often', null, { everyMs: 1.5 * HOUR_MS });

    await open('queues/reports');
    await click('Add a job');
    await page.getByLabel('Value').fill('{"id": 12345678901234567890');
    await click('Add');
    await page.getByRole('alert').getByText('not valid JSON').waitFor();
    await expectAccessible();
    await page.getByLabel('Value').fill('{"id": 12345678901234567890}');
    await click('Add');
    await column('Jobs', 5).toEqual(['{"id": 12345678901234567890}']);

    await follow('Delayed (51)');
    await page.getByText('50 rows').waitFor();
    await expectAccessible();
    await follow('Next page');
    await column('Jobs', 1).toEqual(['later-50']);
    await follow('later-50');
    await fact('Value').toBe(`"${MARKUP}"`);
    await confirm('Promote this job');

    await follow('Schedules (2)');
    await column('Schedules', 2).toEqual(
      expect.arrayContaining(['every 90 min', '0 9 1 1 * (Europe/Berlin)']),
    );
    await follow('daily');
    await fact('Value').toBe('{"kind":"sales"}');
    await expectAccessible();
    await confirm('Remove this schedule');
    await counts(queue).toMatchObject({ waiting: 2, delayed: 50, schedules: 1 });
  });

  test('lists completed jobs and waiting parents, and adds, promotes and retries tracked jobs', async () => {
    const queue = client.queue<unknown, unknown>('reports');
    await queue.add({ pages: 3 }, { jobId: 'done', attempts: 4 });
    const worker = queue.work(() => ({ url: MARKUP }));
    await queue.waitForJob('done');
    await worker.close();
    await queue.addFlow({
      jobId: 'book',
      value: 'bind',
      children: [{ jobId: 'chapter', value: 1, delayMs: HOUR_MS }],
    });
    const stateOf = (id: string) => eventually(async () => (await queue.getJob(id))?.state);

    await open('queues/reports');
    await follow('Waiting parents (1)');
    await column('Jobs', 4).toEqual(['"bind"']);
    await follow('Completed (1)');
    await column('Jobs', 4).toEqual([`{"url":"${MARKUP}"}`]);
    await expectAccessible();
    await follow('done');
    await fact('Value').toBe('{"pages":3}');
    await fact('Options').toContain('"attempts":4');
    await expectAccessible();
    await confirm('Run this job again');
    await stateOf('done').toBe('waiting');

    await follow('Delayed (1)');
    await follow('chapter');
    await confirm('Promote this job');
    await stateOf('chapter').toBe('waiting');

    const add = async () => {
      await click('Add a job');
      const dialog = page.getByRole('dialog');
      await dialog.getByLabel('Priority').selectOption('number');
      const fields = { Value: '{}', Number: '7', Attempts: '2', 'Job id': 'urgent' };
      for (const [label, text] of Object.entries(fields))
        await dialog.getByLabel(label, { exact: true }).fill(text);
      await click('Add');
    };
    await add();
    await eventually(() => queue.getJob('urgent')).toMatchObject({ options: { priority: 7, attempts: 2 } });
    await follow('By state');
    await column('Jobs', 3).toEqual(['normal', 'normal', '7']);
    await expectAccessible();
    await add();
    await page.getByRole('alert').getByText('the job urgent is not finished').waitFor();
  });

  test('names the feature level that the lists of tracked jobs require', async () => {
    await cluster.stop();
    cluster = await startCluster({ config: { catalogueVersion: FEATURE_LEVEL.jobRecords - 1 } });
    await cluster.client().queue('reports').add('old', { jobId: 'first' });
    await open('queues/reports/completed?job=first');
    await fact('Value').toBe('"old"');
    await click('Close');
    await page.getByRole('alert').getByText('requires feature level 18').waitFor();
    await fact('Waiting').toBe('1');
  });

  test("the overview warns of jobs without a worker, and the topic list groups a queue's topics", async () => {
    const queue = client.queue('emails');
    await queue.configure();
    await queue.add('fine');
    for (const name of ['tenant-10', 'tenant-2', 'emails-archive', 'drafts'])
      await client.admin().createTopic({ name, partitions: 1 });

    await open();
    await page.getByRole('link', { name: '1 job waiting without a worker: emails' }).waitFor();
    expect(await page.getByText('healthy').count()).toBe(0);
    await expectAccessible();
    queue.work(() => {});
    await page.getByText('The cluster is healthy').waitFor();

    await open('topics');
    const own = (await client.admin().describeTopics()).flatMap(({ name }) =>
      /^dlq\.|^emails\./.test(name) ? name : [],
    );
    expect(own).toContain('dlq.emails');
    await column('Topics', 1).toEqual([
      'drafts',
      'emails',
      ...own.sort(),
      'emails-archive',
      'tenant-2',
      'tenant-10',
    ]);
    expect(await page.getByText('of a queue').count()).toBe(own.length);
    await expectAccessible();
  });

  test('a count that fails is a dash, and all failures share one banner', async () => {
    for (const name of ['emails', 'videos']) {
      const queue = client.queue(name, { partitions: 6 });
      await queue.configure();
      await queue.add('fine');
    }
    await open('queues');
    await column('Queues', 2).toEqual(['1', '1']);
    // Counting requires a grant on the queue's group.
    await logInAsViewer(['topic']);
    await column('Queues', 2).toEqual(['–', '–']);
    await column('Queues', 6).toEqual(['0', '0']);
    expect(await page.getByRole('list', { name: 'Problems' }).getByRole('listitem').count()).toBe(1);
    await expectAccessible();
    await follow('emails');
    await fact('Waiting').toBe('–');
    expect(await page.getByText('no workers').count()).toBe(0);
  });

  test('a read-only user is offered no action', async () => {
    const queue = client.queue('emails');
    await queue.add('bad', { jobId: 'failed' });
    await fail(queue, 1);
    await queue.add('fine', { jobId: 'later', delayMs: HOUR_MS });
    await queue.schedule('hourly', null, { everyMs: HOUR_MS });
    const actions = page.getByRole('button', {
      name: /^(Add|Pause|Drain|Retry|Promote|Cancel|Remove|Redrive|Purge|Clean)/,
    });
    const views = {
      'dead?job=failed': '"bad"',
      'delayed?job=later': '"fine"',
      'schedules?schedule=hourly': 'never',
    };
    await open('queues/emails');
    await actions.first().waitFor();
    await logInAsViewer(['topic', 'group']);
    for (const [view, text] of Object.entries(views)) {
      await open(`queues/emails/${view}`);
      await page.getByRole('dialog').getByText(text).waitFor();
      expect(await actions.allTextContents()).toEqual([]);
    }
  });
});
