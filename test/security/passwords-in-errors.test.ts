/** Makes many mistakes beside a password, and searches each error for it, with its causes and properties. */
import { inspect } from 'node:util';
import { expect, onTestFinished, test, vi } from 'vitest';
import { connectionProblem } from '../../src/cli/connection.ts';
import { run } from '../../src/cli/run.ts';
import { addressesOf } from '../../src/client/options.ts';
import { checkEncoding, connectionsFor } from '../../src/connectors/postgres/ssl-modes.ts';
import { parseConfig } from '../../src/connectors/runtime/config-file.ts';
import { kinds } from '../../src/connectors/sinks/kinds.ts';
import { checkedSettings } from '../../src/connectors/sinks/settings.ts';
import { settingsOf } from '../../src/connectors/sources/settings.ts';
import { withoutPasswords } from '../../src/platform/text/passwords.ts';
import { RegistryHttp } from '../../src/schemas/serdes/registry-http.ts';
import { resolveConfig } from '../../src/server/config-sources.ts';
import { parse } from '../cli/support/parse.ts';

/** Either half of a password counts as a leak. */
const LEAK = /qzx|wvj|8675309/i;
const PASSWORDS = [
  'qzxwvj',
  '8675309',
  ...[...'/?#@:,%&*!|>"\'\\[]{} =$`'].flatMap((sign) => [`qzx${sign}wvj`, `${sign}qzxwvj`]),
  '!qzx!wvj',
  '12/qzxwvj',
  'qzx: wvj',
];

const urlsOf = (scheme: string): string[] =>
  PASSWORDS.flatMap((password) => [
    ...[`${scheme}://`, `${scheme}:/`, `${scheme}//`, `x${scheme}://`, ''].map(
      (start) => `${start}ada:${password}@127.0.0.1:1/db`,
    ),
    `${scheme}://ada:${password}@127.0.0.1:99999`,
  ]);

/** Each turns the line with the password into a mistake. */
const SLIPS: readonly ((indent: string, key: string, value: string) => string)[] = [
  (indent, key, value) => `${indent}${key}: ${value}`,
  (indent, key, value) => `${indent}${key}:${value}`,
  (indent, key, value) => `${indent}${key}=${value}`,
  (indent, key, value) => `${indent}  ${key}: ${value}`,
  (indent, key, value) => `${indent}  ${key}:${value}`,
  (indent, key, value) => `${indent}  ${key} ${value}`,
  (indent, key, value) => `\t${indent}${key}: ${value}`,
  (indent, key, value) => `${indent}${key}: "${value}`,
  (indent, key, value) => `${indent}${key}: "${value}"`,
  (indent, key, value) => `${indent}${key}: '${value}'`,
  (indent, key, value) => `${indent}${key}: [${value}]`,
  (indent, key, value) => `${indent}${key}: {{${value}}}`,
  (indent, key, value) => `${indent}- ${key}: ${value}`,
  (indent, key, value) => `${indent}${key}s: ${value}`,
  (indent, key, value) => `${indent}${key}: a\n${indent}${key}: ${value}`,
];

/** Returns config files in which the last key of a map has a slip, in block style and in flow style. */
const filesOf = (
  head: string,
  indent: string,
  first: string,
  key: string,
  values: readonly string[],
): string[] =>
  values.flatMap((value, index) =>
    // Every value is tried unquoted, and with a third of the other slips.
    SLIPS.filter((_, at) => at === 0 || (at + index) % 3 === 0).flatMap((slip) => [
      `${head}${indent}${first}\n${slip(indent, key, value)}\n`,
      `${head}${indent}{ ${first}, ${slip('', key, value)} }\n`,
    ]),
  );

/** `attempt` throws its error, or returns what it has printed. */
async function expectNoLeak<Input>(
  inputs: readonly Input[],
  attempt: (input: Input) => unknown,
): Promise<void> {
  const warnings = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => warnings.mockRestore());
  const leaks: string[] = [];
  let errors = 0;
  for (const input of inputs) {
    let shown: unknown;
    try {
      shown = await attempt(input);
    } catch (error) {
      shown = inspect(error, { depth: 10, showHidden: true });
    }
    if (typeof shown !== 'string') continue;
    errors++;
    if (LEAK.test(shown))
      leaks.push(`${JSON.stringify(input)} => ${shown.split('\n').find((line) => LEAK.test(line))}`);
  }
  expect(leaks.slice(0, 8), `${leaks.length} of ${errors} errors`).toEqual([]);
  expect(LEAK.test(JSON.stringify(warnings.mock.calls))).toBe(false);
  expect(errors).toBeGreaterThan(inputs.length / 4);
}

async function printed(command: () => Promise<unknown>, args: readonly string[] = []): Promise<string> {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const { argv, exitCode } = process;
  process.argv = ['node', 'odradek', ...args];
  try {
    await run('odradek', command);
    return write.mock.calls.map(([text]) => text).join('');
  } finally {
    write.mockRestore();
    Object.assign(process, { argv, exitCode });
  }
}

const inUrls = (scheme: string) => PASSWORDS.map((password) => `${scheme}://ada:${password}@127.0.0.1/db`);

test("a node's config file", async () => {
  const files = [
    ...filesOf('security:\n', '  ', 'acls: true', 'clusterSecret', PASSWORDS),
    ...filesOf('tieredStorage:\n', '  ', 'url: s3://b', 'endpoint', inUrls('http').slice(0, 16)),
  ];
  await expectNoLeak(files, (text) => resolveConfig({ file: { name: 'node.yaml', text } }));
}, 60_000);

test("a node's --set and environment", async () => {
  const keys = [
    'security.clusterSecret',
    'security.clustersecret',
    'clusterSecret',
    'security.oauthBearer.secret',
  ];
  const settings = [
    ...keys.flatMap((key) =>
      PASSWORDS.flatMap((password) => [...'=: '].map((sign) => key + sign + password)),
    ),
    ...[
      'voters',
      'port',
      'allowedOrigins',
      'tieredStorage.url',
      'security.oauthBearer.jwksEndpointUrl',
    ].flatMap((key) => inUrls('xs').map((url) => `${key}=${url}`)),
  ];
  await expectNoLeak(settings, (setting) => resolveConfig({ set: [setting] }));
  await expectNoLeak(PASSWORDS, (password) => resolveConfig({ env: { ODRADEK_CLUSTER_SECRET: password } }));
}, 60_000);

test('the config file of a source or a sink, or a Kafka properties file in its place', async () => {
  const properties = PASSWORDS.map(
    (password) => `a.b=c\nsasl.jaas.config=Module required password="${password}";\n`,
  );
  await expectNoLeak(
    [...filesOf('', '', 'name: a', 'url', inUrls('postgres').slice(0, 16)), ...properties],
    (text) => settingsOf(parseConfig(text, {})),
  );
  const { keys } = await kinds.opensearch();
  await expectNoLeak(filesOf('', '', 'mode: insert', 'password', PASSWORDS), (text) =>
    checkedSettings(keys, parseConfig(text, {})),
  );
}, 60_000);

test('the URL of a store', async () => {
  for (const load of new Set(Object.values(kinds))) {
    const { keys } = await load();
    await expectNoLeak(inUrls('http'), (url) => checkedSettings(keys, { url, endpoint: url }));
  }
  const { Client } = (await import('pg')).default;
  const others = PASSWORDS.flatMap((password) => [
    `host=db password=${password}`,
    `jdbc:postgresql://ada:${password}@db/a`,
  ]);
  await expectNoLeak([...urlsOf('postgres'), ...others], (url) => {
    checkEncoding(url);
    // The errors of the driver and the server quote these.
    const { host, database, user } = new Client(connectionsFor(url, {})[0]);
    return `${host} ${database} ${user}`;
  });
}, 60_000);

test('the URL of a registry or a cluster', async () => {
  const fetch = () => Promise.reject(new Error('refused'));
  await expectNoLeak(urlsOf('http'), (url) => new RegistryHttp({ url, fetch }).request({}, 'GET', '/'));
  // Errors quote the addresses that this returns.
  await expectNoLeak(urlsOf('ws'), (url) => addressesOf(url, []).join());
  await expectNoLeak(urlsOf('ws'), (url) =>
    printed(async () => {
      addressesOf(url, []);
      throw new Error(connectionProblem(undefined, url));
    }),
  );
}, 60_000);

test('a command line', async () => {
  const lines = ['qzxwvj', 'qzx, wvj'].flatMap((password) => [
    ['topics', 'list', '--password', password],
    ['topics', 'list', `--password=${password}`],
    ['topics', 'list', `ODRADEK_PASSWORD=${password}`],
    ['topics', 'list', `ws://ada:${password}@127.0.0.1`],
    ['topics', 'list', '--edition', `ws://ada:${password}@127.0.0.1`],
    ['topics', 'list', '-pqzxwvj'],
    ['users', 'add', 'ada', password],
    ['start', '--set', 'security.clusterSecret', password],
  ]);
  await expectNoLeak(lines, async (args) =>
    (await printed(() => parse('odradek', args), args)).replaceAll(', ', ''),
  );
}, 60_000);

test.each([
  'no node responds at ws://127.0.0.1:7001; User:ada@example.com lacks a permission',
  'use ws://host:port, or voters such as 1@[::1]:7001',
  'url: expected postgres://user:password@host:5432/name',
  'security.clusterSecret: must have 16 characters; use --set security.clusterSecret=...',
])('a message without a password is unchanged: %s', (message) => {
  expect(withoutPasswords(message)).toBe(message);
});
