/** The console's views of passwords, sessions and erasure, and its queue pages for a user who may only view. */

import { Queue as BullQueue } from 'bullmq';
import { expect, onTestFinished, test } from 'vitest';
import { grantRole } from '../../src/client/admin/role-changes.ts';
import { UnrecoverableError } from '../../src/client/node.ts';
import { odradekBackend } from '../../src/integrations/bullmq/index.ts';
import { startCluster } from '../../src/testing/index.ts';
import { chromium, launch } from '../browser/support/chromium.ts';
import { owner, security } from '../core/server/support/owner.ts';
import { accessibilityViolationsOf } from './accessibility.ts';

async function start(config = {}) {
  const cluster = await startCluster({ nodes: 1, config: { security, ...config } });
  const browser = await launch();
  onTestFinished(() => browser.close().then(() => cluster.stop()));
  const client = cluster.client(owner);
  const page = await browser.newPage();
  const openAs = async (user: string, route: string) => {
    await client.admin().setPassword(user, 'secret');
    await page.goto(`${cluster.node(1).url.replace('ws', 'http')}/#/${route}`);
    await page.getByLabel('User', { exact: true }).fill(user);
    await page.getByLabel('Password', { exact: true }).fill('secret');
    await page.keyboard.press('Enter');
  };
  const click = (name: string) => page.getByRole('button', { name, exact: true }).last().click();
  const follow = (name: string) => page.getByRole('link', { name, exact: true }).click();
  const see = (text: string) => page.getByText(text).first().waitFor();
  return { cluster, client, page, openAs, click, follow, see };
}

test.skipIf(!chromium)(
  'an operator rotates a password, ends sessions, and sees what has no effect',
  async () => {
    const { cluster, client, page, openAs, click, follow, see } = await start({ erasureDeadlineMs: 2000 });
    const admin = client.admin();
    await admin.createTopic({
      name: 'people',
      partitions: 1,
      configs: { 'cleanup.policy': 'compact', 'keep.tombstones': true },
    });
    await client.producer().send({ topic: 'people', key: 'ada', value: null });
    await admin.setPassword('mailer', 'old');
    const entry = { permission: 'allow', resource: 'topic', name: 'people', operation: 'read' } as const;
    await admin.createAcls(['User:mailer', 'Group:support'].map((principal) => ({ ...entry, principal })));
    const connectWith = (password: string) =>
      cluster
        .client({ sasl: { username: 'mailer', password } })
        .admin()
        .describeCluster();
    await connectWith('old');
    await openAs('admin', 'access');
    await see('an ACL of Group:support does not match');
    await page.getByRole('table', { name: 'Sessions' }).getByText('User:mailer').waitFor();
    expect(await accessibilityViolationsOf(page)).toEqual([]);

    const password = page.getByLabel('Password', { exact: true });
    await click('Rotate the password of mailer');
    await password.fill('new');
    await click('Add password');
    await see('mailer has two passwords');
    await Promise.all(['old', 'new'].map(connectWith));
    await click('Rotate the password of mailer');
    await click('Revoke');
    await see('Revoked the old password');
    await expect(connectWith('old')).rejects.toThrow('invalid username or password');

    await click('Remove mailer');
    await see('would inherit 1 grant');
    await click('Remove');
    await click('New user');
    await page.getByLabel('Name').fill('mailer');
    await password.fill('other');
    await click('Save');
    await see('The new user inherits 1 grant');
    await click('Save anyway');
    await see('Saved user mailer');

    await follow('Cluster');
    await see('Node 1 has missed its erasure deadline');
    await see('keep.tombstones');

    await follow('Access');
    await click('End the sessions of User:admin');
    await click('End sessions');
    await see('Your login has expired or was ended');
  },
);

test.skipIf(!chromium)('a viewer sees the jobs of its queue, and is offered no change', async () => {
  const { client, page, openAs, click, follow, see } = await start();
  const bull = new BullQueue('mails', { connection: {} }, odradekBackend(client));
  await bull.upsertJobScheduler('yearly', { pattern: '0 0 1 7 *' });
  const queue = client.queue('mails');
  await queue.add('bad');
  const worker = queue.work(() => Promise.reject(new UnrecoverableError('no mailbox')));
  await expect.poll(() => queue.describe()).toMatchObject({ dead: 1 });
  await worker.close();
  await bull.add('welcome', 'from bull', { jobId: 'first' });
  await bull.close();
  await queue.add('plain');
  await queue.add('later', { delayMs: 3_600_000 });
  await client.queue('payouts').add('hidden');
  await grantRole(client.internalCluster(), 'User:vera', { role: 'viewer', name: 'mails' });
  const expectView = async (text: string) => {
    await see(text);
    expect(await page.getByRole('alert').allTextContents()).toEqual([]);
    const changes = page.getByRole('button', {
      name: /^(Add a job|Pause|Drain|Redrive|Purge|Cancel|Promote|Retry|Remove)\b/,
    });
    expect(await changes.allTextContents()).toEqual([]);
  };

  await openAs('vera', 'queues');
  await expectView('mails');
  expect(await page.getByText('payouts').count()).toBe(0);
  await follow('mails');
  await expectView('"plain"');
  await follow('first');
  await page.getByRole('dialog').getByText('welcome').waitFor();
  await expectView('welcome');
  await click('Close');
  await follow('Delayed (2)');
  await expectView('"later"');
  await follow('Schedules (1)');
  await expectView('yearly');
  await follow('Dead letters (1)');
  await expectView('no mailbox');
});
