import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import express from 'express';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { chromium, collectPageErrors, launch } from '../browser/support/chromium.ts';
import { root, run } from '../package/support.ts';
import { scratchDirectory } from '../scratch.ts';

const site = scratchDirectory('odradek-site-');
beforeAll(async () => void (await run(root, 'make', 'site', `SITE=${site}`)), 15 * 60_000);
afterAll(() => rmSync(site, { recursive: true, force: true }));

test('every link leads to a file and an anchor of the site', () => {
  const pages = new Map(
    readdirSync(site, { recursive: true, encoding: 'utf8' })
      .filter((file) => file.endsWith('.html'))
      .map((file) => [`/${file}`, readFileSync(join(site, file), 'utf8')]),
  );
  const links = new Set<string>();
  for (const [page, html] of pages)
    for (const [, link = ''] of html.matchAll(/<(?:a|img) [^>]*?(?:href|src)="(?!\w+:)([^"]+)"/g))
      links.add(new URL(link, `file://${page}`).href);
  const broken = [...links].filter((link) => {
    const { pathname, hash } = new URL(link);
    const file = pathname.replace(/\/$/, '/index.html');
    return hash ? !pages.get(file)?.includes(`id="${hash.slice(1)}"`) : !existsSync(join(site, file));
  });
  expect(links.size).toBeGreaterThan(1000);
  expect(broken).toEqual([]);
});

test.runIf(chromium)('a reader searches and navigates without an external request', async () => {
  const server = express().use(express.static(site)).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const browser = await launch({ rules: ['MAP * ~NOTFOUND', 'EXCLUDE 127.0.0.1'] });
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  const errors = collectPageErrors(page);
  const origins = new Set<string>();
  page.on('request', (request) => origins.add(new URL(request.url()).origin));

  await page.goto(`${origin}/docs/contributing.html`, { waitUntil: 'networkidle' });
  expect(await page.locator('main').textContent()).toContain('Array<T> and {{ name }}');
  await page.getByRole('link', { name: 'topic-config.ts' }).click();
  await page.getByText('export const TOPIC_CONFIGS').waitFor();
  await page.getByRole('button', { name: 'Search' }).click();
  await page.getByRole('searchbox').fill('rolling upgrade');
  await page.getByRole('option').first().click();
  await page.waitForURL('**/docs/operations/upgrade.html#rolling-upgrade');
  await page.locator('aside').getByRole('link', { name: 'Tutorial' }).click();
  await page.waitForURL('**/tutorial.html');
  expect([errors, [...origins]]).toEqual([[], [origin]]);
});
