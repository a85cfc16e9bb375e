/**
 * Builds the manual as a static site: `site.js OUTPUT_DIRECTORY`. VitePress is installed in a temporary directory,
 * where the checks and the package cannot pick up its files.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { sidebarOf, siteFiles } from './site-pages.ts';

const [output] = process.argv.slice(2);
if (!output) throw new Error('specify the output directory');
const work = realpathSync(mkdtempSync(join(tmpdir(), 'odradek-site-')));

function write(path: string, content: string | Buffer): void {
  mkdirSync(dirname(join(work, path)), { recursive: true });
  writeFileSync(join(work, path), content);
}

function run(command: string, ...args: string[]): void {
  execFileSync(command, args, { cwd: work, stdio: 'inherit' });
}

try {
  const { version, description } = JSON.parse(readFileSync('package.json', 'utf8'));
  const sidebar = sidebarOf(readFileSync('docs/README.md', 'utf8'));
  write('.vitepress/site.json', JSON.stringify({ version, description, sidebar }));
  write('.vitepress/config.mjs', readFileSync('docs/site/config.mjs'));
  for (const name of ['package.json', 'package-lock.json']) write(name, readFileSync(`docs/site/${name}`));
  for (const [path, content] of siteFiles()) write(`pages/${path}`, content);
  run(
    'npm',
    'ci',
    '--include=dev',
    '--ignore-scripts',
    '--prefer-offline',
    '--no-audit',
    '--no-fund',
    '--loglevel=error',
  );
  run('npx', '--no-install', 'vitepress', 'build', '--outDir', resolve(output));
} finally {
  rmSync(work, { recursive: true, force: true });
}
