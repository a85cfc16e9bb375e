/**
 * Follows the tutorial as its reader does: in one shell, from the installed package, with a database and a browser.
 * `INSTALL=all` also installs the last commit from Git, which takes minutes.
 */

import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { chromium, launch } from '../browser/support/chromium.ts';
import { clientExample } from '../cli/support/readme.ts';
import { installerEnv, npmProject } from '../compat/client-packages.ts';
import { hasPostgres, Postgres } from '../counterparts/postgres.ts';
import { packBuild, root, run } from '../package/support.ts';
import { Shell } from './shell.ts';

const BLOCK = /^(?:(Add this line at the top of )?`([\w.]+)`:\n\n)?```(\w+)\n(.*?)^```$/gms;
const TUTORIAL = readFileSync('docs/getting-started/tutorial.md', 'utf8');

/** Returns the command lines from one heading up to another. */
function commandLines(from: string, to: string): string[] {
  const [, section = ''] = new RegExp(`^## \\d. ${from}(.*)^## \\d. ${to}`, 'ms').exec(TUTORIAL) ?? [];
  return [...section.matchAll(/^```sh\n(.*?)^```$/gms)].flatMap(([, code]) =>
    code.split('\n').filter(Boolean),
  );
}

test('the shop requires 2 programs, 8 command lines, 6 more for a secure cluster, and no YAML', () => {
  const development = commandLines('Create the project', 'Test a failover');
  const secure = commandLines('Move to a secure cluster', 'Lose a node');
  expect(development).toHaveLength(8);
  expect(development.filter((line) => line.endsWith('&'))).toHaveLength(2);
  expect(secure).toHaveLength(6);
  const chained = [...development, ...secure].filter((line) => /[;|&]./.test(line));
  expect(chained).toEqual(['kill $(jobs -p); wait']);
  expect(TUTORIAL).not.toMatch(/ya?ml/i);
});

type Installation = readonly [manager: 'npm' | 'pnpm', source: 'tarball' | 'Git URL'];

const INSTALLATIONS = (
  process.env.INSTALL === 'all' ? (['tarball', 'Git URL'] as const) : (['tarball'] as const)
).flatMap((source): Installation[] => [
  ['npm', source],
  ['pnpm', source],
]);

/** Returns the tutorial for a package manager. The reader of pnpm takes the first command from the README. */
async function tutorialFor([manager, source]: Installation, home: string): Promise<string> {
  const tarball = source === 'tarball' && (await packBuild(home));
  const commit = (await run(root, 'git', 'rev-parse', 'HEAD')).trim();
  const withPaths = (text: string) =>
    tarball
      ? text.replace(/git\+file:\/\/\/path\/to\/clone|\/path\/to\/clone\S+\.tgz/, tarball)
      : text.replaceAll('file:///path/to/clone', pathToFileURL(root).href).replace('#COMMIT', `#${commit}`);
  if (manager === 'npm') return withPaths(TUTORIAL);
  const add = readFileSync('README.md', 'utf8').match(/^pnpm add .*/gm)?.[tarball ? 0 : 1];
  const tools = npmProject('pnpm@12.32.0');
  const first = `PATH="${tools}/node_modules/.bin:$PATH"\nmkdir shop\n(cd shop && ${add})`;
  return withPaths(
    TUTORIAL.replace(/^npm install --prefix .*/m, () => first)
      .replace(/^npm install/gm, 'pnpm add')
      .replace(/^npm /gm, 'pnpm '),
  );
}

test.skipIf(!chromium || !hasPostgres).each(INSTALLATIONS)(
  "the tutorial and the README's program work with %s and the %s",
  { timeout: 900_000 },
  async (...installation) => {
    const home = mkdtempSync(join(tmpdir(), 'odradek-tutorial-'));
    const [postgres, browser, tutorial, basePort] = await Promise.all([
      Postgres.start(),
      launch(),
      tutorialFor(installation, home),
      freeBasePort(4),
    ]);
    const shell = new Shell(home, {
      ...installerEnv,
      npm_config_prefer_offline: 'true',
      npm_config_audit: 'false',
    });
    onTestFinished(async ({ task }) => {
      if (task.result?.state === 'fail') console.info(shell.output.slice(-20_000));
      shell.kill();
      const cleaner = new Shell(home, {});
      await cleaner.run('(cd shop && node_modules/.bin/odradek-cluster down) || true');
      cleaner.kill();
      await Promise.all([browser.close(), postgres.stop()]);
      await rm(home, { recursive: true, force: true, maxRetries: 10 });
    });

    // Only the reader's own paths and the ports are replaced.
    const shop = `http://127.0.0.1:${basePort + 4}`;
    const text = tutorial
      .replace('postgres://postgres:secret@127.0.0.1/shop', postgres.url)
      .replace(/\b(?:3000|7001)\b/g, (port) => `${basePort + (port === '3000' ? 4 : 1)}`)
      .replace(/^odradek dev app.ts/m, `$& --set port=${basePort + 1} --set kafka.port= --set registry.port=`)
      .replace(/^odradek-cluster up/m, `$& --base-port ${basePort}`)
      .replace(/^odradek dev/m, `export ODRADEK_BOOTSTRAP=ws://127.0.0.1:${basePort + 1}\n$&`);

    const page = await (await browser.newContext({ ignoreHTTPSErrors: true })).newPage();
    const errors: Error[] = [];
    page.on('pageerror', (error) => errors.push(error));
    const open = async () => {
      // A navigation that has failed can interrupt the next one, so the browser waits until the server is up.
      await printed('The shop is open');
      await page.goto(shop);
    };
    const shown = () => page.locator('main').textContent();
    async function order(id: number, total: string): Promise<void> {
      // The progress bar shows for under a second, so polling could miss it.
      await page.evaluate(`globalThis.hasShownProgress = false;
        new MutationObserver(() => {
          hasShownProgress ||= document.querySelector('progress[value]') !== null;
        }).observe(document, { subtree: true, childList: true, attributes: true })`);
      await page.getByRole('button', { name: 'Order a spool' }).click();
      await expect.poll(() => page.evaluate('hasShownProgress')).toBe(true);
      await expect.poll(shown).toContain(`Your invoice: /invoices/${id}.pdf`);
      await expect.poll(shown).toContain(total);
    }
    let from = 0;
    const printed = (line: string) => expect.poll(() => shell.output.slice(from)).toContain(line);
    /** What the text after a block tells the reader to do or to expect, by a line of that block. */
    const steps = new Map<string, () => Promise<void>>([
      [
        'tsx watch server.ts',
        async () => {
          await open();
          await order(1, 'Orders: 1. Total: €12.');
          await shell.run('odradek queues job invoices ada/1 | grep /invoices/1.pdf');
          const program = clientExample().replace('7001', `${basePort + 1}`);
          writeFileSync(join(home, 'shop/hello.mjs'), program);
          await shell.run('node hello.mjs &');
          await printed('en hello 0');
          await shell.run('kill -INT $!; wait $!');
        },
      ],
      [
        "import './instrumentation.js'",
        async () => {
          await printed('shop is running');
          await open();
          await order(2, 'Orders: 2. Total: €24.');
          const traceOf = (span: string) =>
            new RegExp(`^${span}, in trace (\\w+)`, 'm').exec(shell.output)?.[1];
          await expect.poll(() => traceOf('process invoices')).toBeDefined();
          expect(traceOf('send invoices')).toBe(traceOf('process invoices'));
        },
      ],
      [
        'odradek run app.ts',
        async () => {
          await printed('The application is running');
          await open();
          await order(3, 'Orders: 1. Total: €12.');
          await shell.run('odradek sessions list | grep User:shop');
        },
      ],
      ['odradek-cluster kill', () => order(4, 'Orders: 2. Total: €24.')],
    ]);

    for (const [, isAddition, file, language, code] of text.matchAll(BLOCK)) {
      if (language === 'text') {
        for (const line of code.trim().split('\n')) await printed(line.replace('…', ''));
        continue;
      }
      from = shell.output.length;
      if (file) {
        const path = join(home, 'shop', file);
        writeFileSync(path, code + (isAddition ? readFileSync(path, 'utf8') : ''));
      } else {
        expect(language, code).toBe('sh');
        await shell.run(code);
      }
      for (const [line, step] of steps) if (code.includes(line) && steps.delete(line)) await step();
    }
    expect([...steps.keys()]).toEqual([]);
    expect(errors).toEqual([]);
    expect(shell.output).not.toContain('aborts the open transaction');
    expect(shell.output).not.toMatch(/AUTHORIZATION_FAILED|may not /);
  },
);
