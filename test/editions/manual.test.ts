/** What a new user copies has the edition, and no other option for safety. */

import { readdirSync, readFileSync, statSync } from 'node:fs';
import { Ajv } from 'ajv';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { connectorConfigFiles } from '../../docs/generate/connector-configs.ts';

const PLACES = [
  'README.md',
  'docs/getting-started',
  'docs/guides',
  'docs/operations',
  'docs/examples',
  'config',
  'test/matrix',
];
const filesAt = (path: string): string[] =>
  statSync(path).isDirectory()
    ? readdirSync(path).flatMap((name) => (name === 'node_modules' ? [] : filesAt(`${path}/${name}`)))
    : [path];
const samples = PLACES.flatMap(filesAt)
  .filter((file) => !file.endsWith('.json'))
  .flatMap((file) => {
    const text = readFileSync(file, 'utf8');
    if (!file.endsWith('.md')) return { file, language: '', text };
    return Array.from(text.matchAll(/```(\w*)\n(.*?)```/gs), ([, language, code]) => ({
      file,
      language,
      text: code,
    }));
  });
const matchesOf = (pattern: RegExp) =>
  samples.flatMap(({ file, text }) => (text.match(pattern) ?? []).map((match) => `${file}: ${match}`));

test('every client, test cluster and outbox has the edition', () => {
  const calls = matchesOf(
    /(new (Odradek|OdradekLive|TestDriver)\(|await startCluster\(|\boutbox\(\w+(, )?)(\)|\{\s*\S+ \S+)|<OdradekProvider\s+\S+/g,
  );
  expect(calls.length).toBeGreaterThan(50);
  expect(calls.filter((call) => !/edition(: |=\{)2027/.test(call))).toEqual([]);
});

test('nothing repeats a default of the edition', () => {
  const repeated =
    /\b(views|guard|inbox|failFast|kafkaMessages|strict|rawBytes|logicalTypes|requireSource|requireTransaction|standby): true|isolation(Level: '|-level )read_committed|jsonNull: '?allow|onLoss: 'throw'|numbers: 'exact'|semantics: 2|--unique-job-ids|run\b.*--standby\b/g;
  expect(matchesOf(repeated)).toEqual([]);
});

test('every shipped config of a node has the edition', () => {
  const nodes = samples.filter(
    ({ file, text }) => /^config.*yaml$/.test(file) && /^ *voters:|ODRADEK_VOTERS/m.test(text),
  );
  expect(nodes.length).toBeGreaterThan(3);
  expect(
    nodes.filter(({ text }) => !/edition: 2027|ODRADEK_EDITION/.test(text)).map(({ file }) => file),
  ).toEqual([]);
});

test('the generated configs are up to date (run "make docs"), and the schemas accept those of the manual', async () => {
  const files = await connectorConfigFiles();
  for (const [file, text] of files) expect(readFileSync(file, 'utf8'), file).toBe(text);
  const ajv = new Ajv({ validateFormats: false });
  const validators = [...files].flatMap(([file, text]) =>
    file.endsWith('.json') ? ajv.compile(JSON.parse(text)) : [],
  );
  const isValid = (config: object) => validators.some((validate) => validate(config));
  const configs = samples.filter(
    ({ language, text }) =>
      language === 'yaml' && /^(name|group):/m.test(text) && /^(url|bucket):/m.test(text),
  );
  expect(configs.length).toBeGreaterThan(8);
  for (const { file, text } of configs) {
    const config = parse(text);
    expect([config.edition, isValid(config), isValid({ ...config, typo: 1 })], file).toEqual([
      2027,
      true,
      false,
    ]);
  }
});
