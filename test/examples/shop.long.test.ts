import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { chromium } from 'playwright-core';
import { expect, onTestFinished, test } from 'vitest';
import { hasPostgres, Postgres } from '../counterparts/postgres.ts';

const executablePath = ['/usr/bin/chromium', '/usr/bin/google-chrome'].find(existsSync) ?? '';

test.skipIf(!hasPostgres || !executablePath)(
  "an order runs an e-mail job, updates the views, and appears only on its customer's page (needs PostgreSQL and chromium)",
  async () => {
    const postgres = await Postgres.start();
    onTestFinished(() => postgres.stop());
    const shop = spawn(process.execPath, ['docs/examples/shop/server.mjs'], {
      env: { ...process.env, POSTGRES: postgres.url },
    });
    onTestFinished(() => void shop.kill('SIGKILL'));
    let output = '';
    for (const stream of [shop.stdout, shop.stderr])
      stream.on('data', (chunk) => {
        output += chunk;
      });
    await expect.poll(() => output).toContain('Press Enter');

    const browser = await chromium.launch({ executablePath, args: ['--no-sandbox'] });
    onTestFinished(() => browser.close());
    const [ada, bob] = [await browser.newPage(), await browser.newPage()];
    await ada.goto(String(output.match(/http\S+ada/)));
    await bob.goto(String(output.match(/http\S+bob/)));
    await ada.getByRole('button', { name: 'Thread' }).click();
    await expect
      .poll(() => ada.locator('#orders tr').allInnerTexts())
      .toEqual(['#3\tThread\tconfirmed\tCancel\t€3.50', '#1\tSpool\tconfirmed\tCancel\t€12.00']);
    const revenue = async () =>
      (await bob.locator('#revenue td:last-child').allInnerTexts()).reduce(
        (sum, text) => sum + Number(text.replace(/\D/g, '')),
        0,
      );
    await expect.poll(revenue).toBe(Number(await postgres.sql('SELECT sum(cents) FROM shop_orders')));
    await expect
      .poll(() => bob.locator('#orders tr').allInnerTexts())
      .toEqual(['#2\tCogs\tconfirmed\tCancel\t€24.99']);
    expect(output.match(/E-mail to/g)).toHaveLength(3);

    const views = async () => ({
      balances: await Promise.all([ada, bob].map((page) => page.locator('#balance').textContent())),
      leaders: await ada.locator('#leaders tr').allInnerTexts(),
    });
    await expect.poll(views).toEqual({
      balances: ['€84.50', '€75.01'],
      leaders: ['1. bob\t1 ordered\t€24.99', '2. ada\t2 ordered\t€15.50'],
    });
    await bob.getByRole('button', { name: 'Cancel' }).click();
    await expect
      .poll(views)
      .toEqual({ balances: ['€84.50', '€100.00'], leaders: ['1. ada\t2 ordered\t€15.50'] });

    shop.stdin.write('\n');
    expect(await once(shop, 'close')).toEqual([0, null]);
    expect(await postgres.sql('SELECT slot_name FROM pg_replication_slots')).toEqual([]);
  },
);
