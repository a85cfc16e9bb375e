import { existsSync } from 'node:fs';
import { type Browser, chromium as driver, type Page } from 'playwright-core';

/** The path of the system's Chromium. If it is undefined, browser tests are skipped. */
export const chromium = ['/usr/bin/chromium', '/usr/bin/google-chrome'].find(existsSync);

/** Launches Chromium, passing `rules` to --host-resolver-rules. `cachesPages` enables the back/forward cache. */
export function launch({
  rules = [] as readonly string[],
  cachesPages = false,
  debugPort = 0,
} = {}): Promise<Browser> {
  if (chromium === undefined) throw new Error('there is no chromium');
  const args = ['--disable-dev-shm-usage', '--disable-gpu'];
  // Chromium's sandbox does not work for root, and these pages are our own.
  if (process.getuid?.() === 0) args.push('--no-sandbox');
  if (rules.length > 0) args.push(`--host-resolver-rules=${rules.join(',')}`);
  if (debugPort > 0) args.push(`--remote-debugging-port=${debugPort}`);
  const ignoreDefaultArgs = cachesPages ? ['--disable-back-forward-cache'] : [];
  return driver.launch({ executablePath: chromium, args, ignoreDefaultArgs });
}

/** Collects a page's uncaught exceptions and console errors. */
export function collectPageErrors(page: Page): string[] {
  const complaints: string[] = [];
  page.on('pageerror', (error) => complaints.push(error.message));
  page.on('console', (message) => {
    if (message.type() === 'error') complaints.push(`${message.text()} (${message.location().url})`);
  });
  return complaints;
}
