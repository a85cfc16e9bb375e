/** Compares the public surface with `snapshot.txt`, which `make surface` updates. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { entryPointsOf, exportedValues, ROOT } from '../checkout.ts';
import { compare, report } from './compare.ts';
import { defaultLines } from './defaults.ts';
import { commandLines, configLines, metricLines, routeLines } from './operations.ts';
import { typeLines } from './types.ts';

const FILE = join(import.meta.dirname, 'snapshot.txt');
const snapshot = readFileSync(FILE, 'utf8').trimEnd().split(/\r?\n/);

async function surface(): Promise<string[]> {
  const lines = [
    ...[...entryPointsOf(ROOT)].flatMap(([entry, files]) =>
      Object.keys(files).map((condition) => `condition ${entry} ${condition}`),
    ),
    ...Object.entries(await exportedValues(ROOT)).flatMap(([entry, names]) =>
      names.map((name) => `value ${entry} ${name}`),
    ),
    ...typeLines(ROOT),
    ...defaultLines(ROOT),
    ...(await configLines()),
    ...(await commandLines()),
    ...metricLines(),
    ...routeLines(),
  ];
  return [...new Set(lines)].sort();
}

test('the public types, defaults, configs, commands, metrics and routes are those of the snapshot', async () => {
  const today = await surface();
  const changes = compare(snapshot, today);
  const { UPDATE_SURFACE, ACCEPT_BREAKS } = process.env;
  if (UPDATE_SURFACE && (changes.breaks.length === 0 || ACCEPT_BREAKS === '1')) {
    writeFileSync(FILE, `${today.join('\n')}\n`);
    console.info(['Recorded:', ...changes.additions, ...changes.breaks].join('\n'));
  } else if (report(changes))
    expect.fail(`The public surface differs from its snapshot.\n${report(changes)}`);
});

const BEFORE = [
  'command odradek get --json: optional [boolean]',
  'default client limit: 100',
  'metric odradek_jobs: gauge {queue}',
  'type odradek Job id: required string',
];

test.each([
  ['a changed default', 'limit: 100', 'limit: 10', 2],
  ['a second default of an option', 'limit: 100', 'limit: 100\ndefault client limit: 10', 1],
  ['a removed flag', 'command odradek get --json: optional [boolean]\n', '', 1],
  ['a renamed metric', 'odradek_jobs', 'odradek_job_count', 1],
  ['a new required field', 'required string', 'required string\ntype odradek Job name: required string', 1],
  ['a new optional field', 'required string', 'required string\ntype odradek Job name: optional string', 0],
  [
    'a required field of a new type',
    'required string',
    'required string\ntype odradek Flow id: required string',
    0,
  ],
])('%s is reported with the command that records it', (_, from, to, breaks) => {
  const changes = compare(BEFORE, BEFORE.join('\n').replace(from, to).split('\n'));
  expect(changes.breaks).toHaveLength(breaks);
  expect(report(changes)).toMatch(breaks > 0 ? /make surface ACCEPT_BREAKS=1$/ : /make surface$/);
});
