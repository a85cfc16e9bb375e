import { join } from 'node:path';
import { build } from 'esbuild';
import { expect, onTestFinished, test } from 'vitest';
import { chromium, collectPageErrors, launch } from '../../browser/support/chromium.ts';
import { servePages } from '../../browser/support/page-server.ts';
import type { Api, runApplication } from './application.ts';
import { assertValuesArrive, type Runtime } from './property.ts';
import { nodeSource } from './runtimes.ts';

const TIMEOUT_MS = 1_800_000;
/** A consumer that meets another record type asks whether its own is in the same subject. Chromium logs every 404. */
const FAILED_LOOKUP = /status of 404 .*\/registry\/subjects\/source-\d+-value\)$/;

/** The globals of the page. */
type Page = Api & { readonly application: { readonly runApplication: typeof runApplication } };

test(
  'a record arrives as the value that was sent, in Node.js',
  () => assertValuesArrive(nodeSource, 300),
  TIMEOUT_MS,
);

test.skipIf(!chromium)(
  'a record arrives as the value that was sent, in a page that forbids eval (needs chromium)',
  async () => {
    const server = await servePages();
    onTestFinished(() => server.close());
    const browser = await launch();
    onTestFinished(() => browser.close());
    const { outputFiles } = await build({
      entryPoints: [join(import.meta.dirname, 'application.ts')],
      bundle: true,
      globalName: 'application',
      write: false,
    });
    const page = await browser.newPage();
    const complaints = collectPageErrors(page);
    await page.goto(`${server.origin}/strict`);
    await page.addScriptTag({ content: outputFiles[0]?.text ?? '' });
    await expect.poll(() => page.evaluate(() => 'schemas' in globalThis)).toBe(true);

    const inPage: Runtime = (plan) =>
      page.evaluate((given) => {
        const globals = globalThis as unknown as Page;
        return globals.application.runApplication(globals, given);
      }, plan);
    await assertValuesArrive(inPage, 100, server.origin);
    expect(complaints.filter((each) => !FAILED_LOOKUP.test(each))).toEqual([]);
  },
  TIMEOUT_MS,
);
