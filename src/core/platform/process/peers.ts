/**
 * The versions of optional packages that Odradek supports. package.json accepts any version of them, because npm
 * would otherwise fail to install Odradek beside another version, even for a program that never loads that integration.
 */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { packageRoot } from './package.ts';

/** `^` also limits the major version. React and OpenTelemetry run in browsers too, so their integrations check them. */
export const PEER_RANGES: Readonly<Record<string, `${'^' | '>='}${number}.${number}.${number}`>> = {
  '@aws-sdk/client-s3': '^3.700.0',
  '@google-cloud/storage': '>=7.0.0',
  '@nestjs/common': '>=10.0.0',
  '@nestjs/microservices': '>=10.0.0',
  '@opensearch-project/opensearch': '^3.0.0',
  bullmq: '^6.2.0',
  'hyparquet-writer': '>=0.17.0',
  lmdb: '^3.0.0',
  pg: '^8.0.3',
  tsx: '^4.23.0',
};

const checked = new Set<string>();

export function isSupportedPeer(name: string, version: string): boolean {
  const range = PEER_RANGES[name];
  if (range === undefined) return true;
  const numbersOf = (text: string) => (text.match(/\d+/g) ?? []).map(Number);
  const found = numbersOf(version);
  const differences = numbersOf(range).map((number, at) => (found[at] ?? 0) - number);
  return (differences.find(Boolean) ?? 0) >= 0 && !(range.startsWith('^') && differences[0] !== 0);
}

export function manifestIn(
  directory: string,
): { readonly name: string; readonly version: string } | undefined {
  try {
    return JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));
  } catch {
    return undefined;
  }
}

/** Prints a warning of Node.js, which `--disable-warning=CODE` silences. */
export const warnProcess = (code: string, message: string): void => process.emitWarning(message, { code });

/** Warns once of an unsupported version. It may still work, and pnpm and Yarn have always installed it. */
export function checkPeer(name: string, from = packageRoot): void {
  if (checked.has(name)) return;
  checked.add(name);
  const version = installedVersion(name, from);
  if (version === undefined || isSupportedPeer(name, version)) return;
  const range = PEER_RANGES[name];
  warnProcess(
    'ODRADEK_PEER_VERSION',
    `Odradek requires ${name} ${range}, but ${version} is installed: npm install "${name}@${range}"`,
  );
}

/** Some packages do not export their package.json, so `require` cannot find it. A bundle has none. */
function installedVersion(name: string, directory: string): string | undefined {
  const parent = dirname(directory);
  return (
    manifestIn(join(directory, 'node_modules', name))?.version ??
    (parent === directory ? undefined : installedVersion(name, parent))
  );
}
