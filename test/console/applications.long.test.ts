/** The console's graph of a declared application. */

import { expect, onTestFinished, test } from 'vitest';
import { applyApp } from '../../src/app/apply/apply.ts';
import { MARKS_TOPIC } from '../../src/app/apply/mark.ts';
import { defineApp, typed } from '../../src/app/index.ts';
import { startCluster } from '../../src/testing/index.ts';
import { chromium, launch } from '../browser/support/chromium.ts';
import { statusOf, writeState } from '../connectors/runtime/support.ts';
import { owner, security } from '../core/server/support/owner.ts';
import { accessibilityViolationsOf } from './accessibility.ts';

const MARKUP = `<img src=x>${'w'.repeat(200)}`;

const app = defineApp({ name: 'shop', edition: 2027 })
  .topic('orders', { value: typed<string>(), partitions: 1 })
  .queue('mails', { value: typed<number>(), attempts: 1 })
  .worker('mails', () => Promise.reject(new Error('no address')))
  .view('totals', ({ orders }, { count }) => orders.groupBy(String).aggregate('counts', count()), {
    partitions: 1,
    endUsers: 'own',
  });

test.skipIf(!chromium)('the graph follows permissions, a running application and its failures', async () => {
  const cluster = await startCluster({ edition: 2027, nodes: 1, config: { security } });
  const browser = await launch();
  onTestFinished(() => browser.close().then(() => cluster.stop()));
  const client = cluster.client(owner);
  const admin = client.admin();
  const page = await browser.newPage();
  const see = (text: string) => page.getByText(text).first().waitFor();
  const parts = page.getByRole('list', { name: 'Parts' });
  const expectLabels = (...labels: string[]) =>
    expect
      .poll(() => parts.locator('span').allTextContents(), { interval: 250 })
      .toEqual([...labels, 'may read 1 part']);
  const allow = (resource: 'topic' | 'group', name: string) =>
    admin.createAcls([{ permission: 'allow', principal: 'User:viewer', operation: 'read', resource, name }]);

  await admin.setPassword('viewer', 'secret');
  await page.goto(`${cluster.node(1).url.replace('ws', 'http')}/#/applications`);
  await page.getByLabel('User', { exact: true }).fill('viewer');
  await page.getByLabel('Password', { exact: true }).fill('secret');
  await page.keyboard.press('Enter');
  await see('requires the READ permission on the topic _applications');
  await allow('topic', MARKS_TOPIC);
  await see('No applications were found');
  await applyApp(client, await app.describe(), { issuer: 'customers' });
  await expectLabels(...Array(4).fill('no permission'));

  await Promise.all([allow('topic', '*'), allow('group', '*')]);
  await expectLabels('1 partition', 'not started', '0 waiting', 'no worker');
  await using shop = await app.run({ client: { ...owner, bootstrap: cluster.bootstrap } });
  await shop.topics.orders.send({ value: 'ada' });
  await shop.queues.mails.add(1);
  await expect.poll(() => shop.views.totals.get('ada')).toBeDefined();
  await expectLabels('1 partition', 'lag 0', '1 dead letter', '1 worker, 0 running');
  expect(await page.locator('.graph path').count()).toBe(3);

  await shop.close();
  await admin.deleteTopics(['orders']);
  await expectLabels('missing topic', 'stopped, lag 0', '1 dead letter', 'no worker');
  expect(await accessibilityViolationsOf(page)).toEqual([]);
  await page.getByRole('link', { name: '1 dead letter' }).click();
  await see('no address');

  await writeState(client, 'test_1', { status: statusOf({ state: 'failed', error: MARKUP }) });
  const table = { kind: 'table', name: MARKUP, topic: 'totals', source: 'test_1', inputs: [] };
  const mark = { version: 1, name: 'odd', parts: [table], grants: [], manualEntries: [] };
  for (const [key, value] of Object.entries({ [MARKUP]: mark, later: { version: 2 } }))
    await client.producer().send({ topic: MARKS_TOPIC, key, value: JSON.stringify(value) });
  await page.setViewportSize({ width: 360, height: 700 });
  await page.goBack();
  await parts.getByText(MARKUP).waitFor();
  await see(`table ${MARKUP}: failed`);
  expect(await page.evaluate('[document.images.length, document.documentElement.scrollWidth]')).toEqual([
    0, 360,
  ]);
  await page.getByRole('link', { name: 'later' }).click();
  await see('requires a later release');
});
