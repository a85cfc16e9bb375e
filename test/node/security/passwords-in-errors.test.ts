/** Makes many mistakes beside a password, and searches each error for it, with its causes and properties. */
import { expect, test, vi } from 'vitest';
import { connectionProblem } from '../../../src/cli/connection.ts';
import { run } from '../../../src/cli/run.ts';
import { checkEncoding, connectionsFor } from '../../../src/connectors/postgres/ssl-modes.ts';
import { kinds } from '../../../src/connectors/sinks/kinds.ts';
import { checkedSettings } from '../../../src/connectors/sinks/settings.ts';
import { addressesOf } from '../../../src/core/client/options.ts';
import { mayHoldPassword, withoutPasswords } from '../../../src/core/platform/text/passwords.ts';
import { resolveConfig } from '../../../src/core/server/config/config-sources.ts';
import { RegistryHttp } from '../../../src/schemas/serdes/registry-http.ts';
import { parse } from '../../cli/support/parse.ts';
import { expectNoLeak, inUrls, PASSWORDS, testConfigFiles } from '../../core/security/password-mistakes.ts';

const urlsOf = (scheme: string): string[] =>
  PASSWORDS.flatMap((password) => [
    ...[`${scheme}://`, `${scheme}:/`, `${scheme}//`, `x${scheme}://`, ''].map(
      (start) => `${start}ada:${password}@127.0.0.1:1/db`,
    ),
    `${scheme}://ada:${password}@127.0.0.1:99999`,
  ]);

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

// The long suite tries all slips.
testConfigFiles(3);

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
  'voters: 1@ws://a:7001,2@b:7001',
  'GET http://r:8081/subjects/a@b failed',
  'url: expected postgres://user:password@host:5432/name',
  'security.clusterSecret: must have 16 characters; use --set security.clusterSecret=...',
])('a message without a password is unchanged: %s', (message) => {
  expect(withoutPasswords(message)).toBe(message);
});

test.each(['12 ab', '12/ab', '12,ab', '12,3'])('the password %s does not pass for a port', (password) => {
  expect(withoutPasswords(`postgres://u:${password}@h:5432`)).toBe('postgres://u:(hidden)@h:5432');
});

test('the search for a password is linear', () => {
  const before = process.cpuUsage();
  expect(mayHoldPassword(':/'.repeat(50_000))).toBe(false);
  expect(process.cpuUsage(before).user).toBeLessThan(500_000);
});
