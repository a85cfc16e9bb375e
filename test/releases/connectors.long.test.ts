/** Checks that every connector config of a release is still accepted, and results in the same settings. */

import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { expect, onTestFinished, test, vi } from 'vitest';
import { parse } from 'yaml';
import { withConfigFile } from '../../src/cli/connector.ts';
import { checkOut, hasCommit, node, ROOT, SLOW } from './checkout.ts';
import { commandLines, DATABASE_URL, programConfigs, yamlConfigs } from './connector-configs.ts';
import { CHANGED_DEFAULTS, RELEASES } from './releases.ts';

const SINK = { topics: 't', group: 'g' };
/** The required keys of each kind of connector. A page may show only the keys that it explains. */
const REQUIRED: Readonly<Record<string, object>> = {
  source: { name: 'n', url: DATABASE_URL, tables: ['t'] },
  mirror: {},
  postgres: { ...SINK, url: DATABASE_URL },
  opensearch: { ...SINK, url: 'http://127.0.0.1:9200' },
  s3: { ...SINK, bucket: 'bucket' },
  gcs: { ...SINK, bucket: 'bucket' },
};
const IS_ABOUT_CONNECTORS = /sink|source|outbox|mirror|connector|debezium|shop/;

interface Case {
  readonly file: string;
  /** A key of `REQUIRED`, or `command`. */
  readonly kind: string;
  readonly input: object;
}

/** Adds the keys that a page has left out. `redeliverAfter` applies only to an outbox with a table. */
function completed(kind: string, given: { readonly outbox?: object }): object {
  const isPartial = given.outbox && 'redeliverAfter' in given.outbox;
  const outbox = isPartial ? { table: 'odradek.outbox', topics: ['t'], ...given.outbox } : given.outbox;
  return { ...REQUIRED[kind], ...given, outbox, kind: kind === 'source' ? 'postgres' : undefined };
}

/** Returns a program that prints the settings or the error of each case. It starts no connector. */
function validatorFor(root: string): string {
  const files = readdirSync(join(root, 'src'), { recursive: true, encoding: 'utf8' });
  const load = (...suffixes: string[]) => {
    const file = files.find((name) => suffixes.some((suffix) => name.endsWith(suffix)));
    return file ? `await import(${JSON.stringify(join(root, 'src', file))})` : '{}';
  };
  return `
    import { readFileSync } from 'node:fs';
    import yargs from 'yargs';
    const { settingsOf } = ${load('sources/settings.ts')};
    const { mirrorSettingsOf } = ${load('mirror/settings.ts', 'mirrors/runner/settings.ts')};
    const { checkedSettings } = ${load('sinks/settings.ts')};
    const { kinds } = ${load('sinks/kinds.ts')};
    const { odradekCommandLine } = await import(${JSON.stringify(join(root, 'src/cli/command-line.ts'))});
    async function validate({ kind, input }) {
      if (kind === 'source') return settingsOf(input);
      if (kind === 'mirror') return mirrorSettingsOf(input);
      if (kind !== 'command') return checkedSettings((await kinds[kind]()).keys, input);
      let parsed;
      const stopBeforeHandler = (options) => { parsed = options; throw new Error('parsed'); };
      try { await odradekCommandLine(yargs(input)).middleware(stopBeforeHandler).parseAsync(); }
      catch (error) { if (!parsed) throw error; }
      return parsed;
    }
    if (!(await validate({ kind: 'command', input: ['completion', 'bash'] }))) throw new Error('commands would run');
    const results = [];
    for (const each of JSON.parse(readFileSync('cases.json', 'utf8')))
      results.push(await validate(each).then((settings) => ({ settings }), ({ message }) => ({ error: message })));
    console.log(JSON.stringify(results, (_, value) => (value instanceof RegExp || typeof value === 'bigint' ? String(value) : value)));`;
}

/** Validates the cases in the release's directory `dir`, with the source code in `root`. */
async function resultsOf(
  dir: string,
  root: string,
  cases: readonly Case[],
): Promise<{ settings?: object }[]> {
  writeFileSync(join(dir, 'cases.json'), JSON.stringify(cases));
  await build({
    stdin: { contents: validatorFor(root), resolveDir: root },
    outfile: join(dir, 'dist/programs/validator.mjs'),
    bundle: true,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    logLevel: 'error',
  });
  return JSON.parse(await node(dir, '--no-warnings', 'dist/programs/validator.mjs'));
}

/** Checks that today's reader makes the same of a file as plain YAML with its variables replaced. */
async function readYaml(dir: string, text: string): Promise<object> {
  const plain = text.replace(/\$\{(\w+)\}/g, (_, name: string) => {
    vi.stubEnv(name, name.endsWith('URL') ? DATABASE_URL : 'secret');
    return process.env[name] ?? '';
  });
  writeFileSync(join(dir, 'connector.yaml'), text);
  await withConfigFile('source', join(dir, 'connector.yaml'), async (config) =>
    expect(config).toEqual(parse(plain)),
  );
  return parse(plain);
}

for (const release of RELEASES)
  test.runIf(hasCommit(release))(`the connector configs of ${release} mean the same`, SLOW, async () => {
    onTestFinished(() => void vi.unstubAllEnvs());
    const dir = checkOut(release);
    const configs = programConfigs(dir);
    for (const { file, content } of yamlConfigs(dir))
      configs.push({ file, content: await readYaml(dir, content) });
    const cases: Case[] = [
      ...configs.flatMap(({ file, content }) =>
        Object.keys(REQUIRED).map((kind) => ({ file, kind, input: completed(kind, content) })),
      ),
      ...commandLines(dir).map(({ file, content }) => ({ file, kind: 'command', input: content })),
    ];
    const before = await resultsOf(dir, dir, cases);
    const today = await resultsOf(dir, ROOT, cases);
    const accepted = cases.filter((_, at) => before[at].settings);
    const changed = CHANGED_DEFAULTS.filter((each) => each.release === release).map(({ key }) => key);
    for (const [at, each] of cases.entries()) {
      const { settings } = before[at];
      if (!settings) continue;
      const kept = Object.entries(settings).filter(([key]) => key in each.input || !changed.includes(key));
      expect.soft(today[at], JSON.stringify(each)).toMatchObject({ settings: Object.fromEntries(kept) });
    }

    // A config that no connector of its own release accepts would be skipped unnoticed.
    const kindCount = Object.keys(REQUIRED).length;
    const isAccepted = (at: number) =>
      before.slice(at * kindCount, (at + 1) * kindCount).some(({ settings }) => settings);
    expect(configs.filter(({ file }, at) => IS_ABOUT_CONNECTORS.test(file) && !isAccepted(at))).toEqual([]);
    const commands = accepted.filter(({ kind }) => kind === 'command');
    console.info(
      `${release}: ${configs.filter((_, at) => isAccepted(at)).length} configs, ${commands.length} commands`,
    );
    expect(commands.length).toBeGreaterThan(0);
  });
