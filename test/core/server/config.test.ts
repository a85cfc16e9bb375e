import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { ConfigError, nodeConfig } from '../../../src/core/server/config/config-check.ts';
import { configKeys } from '../../../src/core/server/config/config-keys.ts';
import { type ConfigSources, resolveConfig } from '../../../src/core/server/config/config-sources.ts';
import { withUnit } from '../../../src/core/server/config/config-values.ts';
import { writtenConfig } from '../../../src/core/server/config/written-config.ts';

const minimal = { nodeId: 1, dataDir: 'd', voters: ['1@127.0.0.1:7001'] };
const file = (text: string) => ({ name: 'n.yaml', text });
const minimalFile = file('nodeId: 1\ndataDir: d\nvoters: [1@h:1]\n');

function complaints(sources: ConfigSources): string[] {
  try {
    resolveConfig(sources);
  } catch (error) {
    expect(error).toBeInstanceOf(ConfigError);
    return (error as Error).message.split('\n');
  }
  throw new Error('nothing was refused');
}

test('the config files of the three-node cluster are valid', () => {
  for (const id of [1, 2, 3]) {
    const name = `config/node-${id}.yaml`;
    const text = readFileSync(new URL(`../../../${name}`, import.meta.url), 'utf8');
    const { config } = resolveConfig({ file: { name, text } });
    expect(config.nodeId).toBe(id);
    expect(config.port).toBe(7000 + id);
    expect(config.kafka.port).toBe(9090 + id);
    expect(config.voters.map((voter) => voter.id)).toEqual([1, 2, 3]);
  }
});

test('defaults are filled in', () => {
  const config = nodeConfig(minimal);
  expect(config.limits.requestBytesMax).toBe(100 * 1024 * 1024);
  expect(config.voters).toEqual([{ id: 1, host: '127.0.0.1', port: 7001 }]);
});

test('every key has a description, an environment variable of its own, and a limit', () => {
  const keys = [...configKeys().values()];
  expect(new Set(keys.map(({ env }) => env)).size).toBe(keys.length);
  expect(configKeys().get('limits.requestBytesMax')?.env).toBe('ODRADEK_LIMITS_REQUEST_BYTES_MAX');
  for (const { name, description, type, min, max } of keys) {
    expect(description, name).toMatch(/\.$/);
    if (type === 'integer') expect([min >= 0, max < Number.MAX_SAFE_INTEGER], name).toEqual([true, true]);
  }
});

test('--set wins over the environment, the environment over the file, the file over the defaults', () => {
  const { config, origins } = resolveConfig({
    file: file('nodeId: 1\ndataDir: d\nvoters: [1@h:1]\nport: 1\nrack: a\nlimits:\n  connectionsMax: 7\n'),
    env: { ODRADEK_PORT: '2', ODRADEK_RACK: 'b', PORT: '9', ODRADEK_HOST: '' },
    set: ['port=3'],
  });
  expect(config).toMatchObject({ port: 3, rack: 'b', host: '127.0.0.1', limits: { connectionsMax: 7 } });
  expect(Object.fromEntries(origins)).toEqual({
    nodeId: 'n.yaml:1',
    dataDir: 'n.yaml:2',
    voters: 'n.yaml:3',
    port: '--set port=3',
    rack: 'ODRADEK_RACK',
    'limits.connectionsMax': 'n.yaml:7',
  });
});

test('the environment alone configures a node', () => {
  const { config } = resolveConfig({
    env: {
      ODRADEK_NODE_ID: '2',
      ODRADEK_DATA_DIR: '/data',
      ODRADEK_VOTERS: '1@a:7001, 2@b:7001',
      ODRADEK_BOOTSTRAP_ALONE: 'true',
      ODRADEK_RACK: '17',
      ODRADEK_LIMITS_REQUEST_BYTES_MAX: '1MiB',
      ODRADEK_CONFIG: 'ignored here',
      ODRADEK_BOOTSTRAP: 'ws://for-clients:7001',
    },
  });
  expect(config).toMatchObject({ nodeId: 2, dataDir: '/data', bootstrapAlone: true, rack: '17' });
  expect(config.voters).toEqual([
    { id: 1, host: 'a', port: 7001 },
    { id: 2, host: 'b', port: 7001 },
  ]);
  expect(config.limits.requestBytesMax).toBe(1024 * 1024);
});

test('an override sets a nested key, a list and a number; an empty one goes back to the default', () => {
  const { config } = resolveConfig({
    file: file('nodeId: 1\ndataDir: d\nvoters: [1@h:1]\nhost: h\n'),
    set: ['limits.electionTimeoutMs=2s', 'voters=1@a:1,2@b:2', 'port=0', 'host='],
  });
  expect(config).toMatchObject({ port: 0, host: '127.0.0.1', limits: { electionTimeoutMs: 2000 } });
  expect(config.voters).toHaveLength(2);
});

test('an empty value in a file selects the default', () => {
  const { config } = resolveConfig({
    file: file('nodeId: 1\ndataDir: d\nvoters: [1@h:1]\nrack:\nlimits:\n'),
  });
  expect(config.rack).toBeUndefined();
});

test('sizes and times may have a unit', () => {
  const { config } = resolveConfig({
    file: file(`${minimalFile.text}limits: { requestBytesMax: 2 GiB, offsetsRetentionMs: 1d }\n`),
    set: ['limits.requestBytesMax=64KiB'],
  });
  expect(config.limits).toMatchObject({ requestBytesMax: 65_536, offsetsRetentionMs: 86_400_000 });
  expect(withUnit({ name: 'limits.requestBytesMax' }, 16 * 1024 * 1024)).toBe('16 MiB');
  expect(withUnit({ name: 'limits.electionTimeoutMs' }, 1500)).toBeUndefined();
  expect(withUnit({ name: 'port' }, 7000)).toBeUndefined();
});

test('every duration and size accepts a unit in a file, in the environment and in --set', () => {
  const keys = [...configKeys().values()]
    .filter(({ type }) => type === 'integer')
    .map((key) => ({
      ...key,
      name: key.name.replace('.NAME.', '.staff.'),
      env: key.env.replace('_NAME_', '_STAFF_'),
    }));
  const issuer = [
    `security.issuers.staff.secret=${'s'.repeat(32)}`,
    `security.clusterSecret=${'c'.repeat(32)}`,
    'security.issuers.staff.expectedAudience=odradek',
  ];
  const withUnits = keys.flatMap((key) => {
    const words = key.env.split('_');
    if (words.includes('MS')) return { key, text: `${key.default ?? key.min}ms` };
    return words.includes('BYTES') ? { key, text: `${key.default ?? key.min} B` } : [];
  });
  expect(withUnits.map(({ key }) => key.name)).toEqual(
    expect.arrayContaining(['limits.groupRebalanceTimeoutMsMax', 'limits.bytesBeforeLoginMax']),
  );
  const tree: Record<string, unknown> = {};
  for (const { key, text } of withUnits) {
    const path = key.name.split('.');
    let section = tree;
    for (const [at, name] of path.entries()) {
      section[name] ??= at === path.length - 1 ? text : {};
      section = section[name] as typeof tree;
    }
  }
  const sections = Object.entries(tree).map(([name, value]) => `${name}: ${JSON.stringify(value)}\n`);
  const unitless = withUnits
    .filter(({ key }) => key.default === undefined)
    .map(({ key }) => `${key.name}=${key.min}`);
  const { config: defaults } = resolveConfig({ file: minimalFile, set: [...issuer, ...unitless] });
  for (const sources of [
    { file: file(minimalFile.text + sections.join('')) },
    { env: Object.fromEntries(withUnits.map(({ key, text }) => [key.env, text])) },
    { set: withUnits.map(({ key, text }) => `${key.name}=${text}`) },
  ]) {
    const { config, origins } = resolveConfig({
      file: minimalFile,
      ...sources,
      set: [...issuer, ...(sources.set ?? [])],
    });
    expect(config).toEqual(defaults);
    expect(withUnits.filter(({ key }) => !origins.has(key.name))).toEqual([]);
  }
  for (const { key } of withUnits) expect(key.expects, key.name).toMatch(/of (milliseconds|bytes)/);
});

test('a unit of the wrong kind is rejected, and the name of a listener implies no unit', () => {
  const complaint = (...set: string[]) => complaints({ file: minimalFile, set }).join();
  expect(complaint('limits.groupRebalanceTimeoutMsMax=5MiB')).toContain('valid units are ms, s, m, h, d');
  expect(complaint('listeners.rawBytes.encoding=kafka', 'listeners.rawBytes.port=9KiB')).toContain(
    'port must be an integer from 0 to 65535, not "9KiB"',
  );
});

test('a file may quote a boolean or a list, and use yes and no', () => {
  const { config } = resolveConfig({
    file: file(
      'nodeId: "1"\ndataDir: d\nvoters: 1@a:1, 2@b:2\nlogPretty: "true"\nautoCreateTopics: No\nbootstrapAlone: on\n',
    ),
  });
  expect(config).toMatchObject({ nodeId: 1, logPretty: true, autoCreateTopics: false, bootstrapAlone: true });
  expect(config.voters.map(({ id }) => id)).toEqual([1, 2]);
});

test('~ in dataDir expands to the home directory in every source', () => {
  const dataDirOf = (dataDir: string, env = {}, set: string[] = []) =>
    resolveConfig({
      file: file(`nodeId: 1\ndataDir: ${dataDir}\nvoters: [1@h:1]\n`),
      env: { HOME: '/home/k', ...env },
      set,
    }).config.dataDir;
  expect(dataDirOf('~/odradek')).toBe('/home/k/odradek');
  expect(dataDirOf('d', { ODRADEK_DATA_DIR: '~/e' })).toBe('/home/k/e');
  expect(dataDirOf('d', {}, ['dataDir=~'])).toBe('/home/k');
  expect(dataDirOf('/data/~/a~')).toBe('/data/~/a~');
});

test('an IPv6 address is a host with and without brackets', () => {
  const { config } = resolveConfig({
    file: file(
      "nodeId: 1\ndataDir: d\nvoters: ['1@[::1]:7001', '2@::1:7002']\nhost: '::'\nadvertisedHost: '[fd00::1]'\n",
    ),
  });
  expect(config).toMatchObject({ host: '::', advertisedHost: 'fd00::1' });
  expect(config.voters.map(({ host }) => host)).toEqual(['::1', '::1']);
  expect(complaints({ file: minimalFile, set: ['host=[::]'] })).toEqual([
    'advertisedHost: :: cannot be advertised; set the host name that clients and other nodes use to reach this node',
  ]);
});

test('a formatted config parses to the same values', () => {
  const config = nodeConfig({ ...minimal, voters: ['1@a:1', '2@[::1]:2'], rack: 'r' });
  const set = writtenConfig(config).map(([name, value]) => `${name}=${value}`);
  expect(resolveConfig({ set }).config).toEqual(config);
});

test('named listeners can be configured in every source', () => {
  const { config, origins } = resolveConfig({
    file: file(
      `${minimalFile.text}listeners:\n  external: { encoding: kafka, port: 9094 }\n  web:\n    encoding: websocket\n`,
    ),
    env: {
      ODRADEK_LISTENERS_EXTERNAL_ADVERTISED_HOST: 'kafka.example.org',
      ODRADEK_LISTENERS_WEB_PORT: '7443',
    },
    set: ['listeners.external.advertisedPort=443'],
  });
  const external = {
    encoding: 'kafka',
    port: 9094,
    advertisedHost: 'kafka.example.org',
    advertisedPort: 443,
  };
  expect(config.listeners).toEqual({ external, web: { encoding: 'websocket', port: 7443 } });
  expect(origins.get('listeners.external.port')).toBe('n.yaml:5');
  const set = writtenConfig(config).map(([name, value]) => `${name}=${value}`);
  expect(resolveConfig({ set }).config).toEqual(config);
});

test('listener errors are reported with their location', () => {
  const listener = (name: string, ...keys: string[]) => keys.map((key) => `listeners.${name}.${key}`);
  const of = (...set: string[]) => complaints({ file: minimalFile, set });
  const kafka = 'encoding=kafka';
  expect(of(...listener('a', 'port=1'))).toEqual([
    expect.stringContaining(
      'listeners.a.encoding is missing; set it in the file, with ODRADEK_LISTENERS_A_ENCODING',
    ),
  ]);
  expect(of(...listener('a', 'encoding=kafak', 'port=x', 'hots=h'))).toEqual([
    '--set listeners.a.hots=h: listeners.a.hots is an unknown key; did you mean listeners.a.host?',
    '--set listeners.a.encoding=kafak: listeners.a.encoding must be websocket or kafka, not "kafak"; did you mean kafka?',
    '--set listeners.a.port=x: listeners.a.port must be an integer from 0 to 65535, not "x"',
  ]);
  expect(of('listeners=x')).toEqual([
    '--set listeners=x: listeners is a section; one of its keys is listeners.NAME.encoding',
  ]);
  expect(of(...listener('a', kafka, 'port=7001'), ...listener('b', kafka, 'port=2', 'host=::'))).toEqual([
    'listeners.b.advertisedHost: :: cannot be advertised; set the host name that clients and other nodes use to reach this node',
    '--set listeners.a.port=7001: listeners.a.port: the listener ws already uses port 7001; give each listener its own port',
  ]);
  expect(of(...listener('Out-1', kafka, 'port=1'), ...listener('ws', kafka, 'port=2'))).toEqual([
    '--set listeners.Out-1.encoding=kafka: listeners.Out-1: a listener name must consist of lower-case letters and digits, such as external',
    '--set listeners.ws.encoding=kafka: listeners.ws: this name is reserved; configure the listener with host and port',
  ]);
  expect(complaints({ file: minimalFile, env: { ODRADEK_LISTENERS_A_B_PORT: '1' } })[0]).toContain(
    'is an unknown variable',
  );
  expect(of(...listener('constructor', kafka))).toEqual([expect.stringContaining('port is missing')]);
  expect(of(...listener('__proto__', 'port=1'))[0]).toContain('is an unknown key');
});

test.each([
  [{ ...minimal, nodeId: 'one' }, /nodeId must be an integer from 0 to 2147483647, not "one"/],
  [{ ...minimal, prot: 7001 }, /prot is an unknown key; did you mean port\?/],
  [{ ...minimal, limits: { requestMax: 1 } }, /limits\.requestMax .* did you mean limits\.requestBytesMax\?/],
  [{ ...minimal, voters: ['127.0.0.1'] }, /is not a valid voter; use id@host:port/],
  [{ ...minimal, voters: ['1@a:1', '1@b:2'] }, /voters: duplicate node id/],
  [{ ...minimal, voters: [] }, /voters must be a list, not \[\]/],
  [{ ...minimal, limits: { raftHeartbeatMs: 900 } }, /raftHeartbeatMs: must be at most a third/],
  [{ ...minimal, limits: 5 }, /limits must be a map/],
  [{ ...minimal, rack: 1 }, /rack must be a string, not 1; write "1"/],
  [{ ...minimal, host: '0.0.0.0' }, /advertisedHost: 0\.0\.0\.0 cannot be advertised/],
  ...[['hd'], [{ hd: 'x' }], [5], ['a=b', '']].map((requiredClaims): [object, RegExp] => [
    { ...minimal, security: { issuers: { staff: { requiredClaims } } } },
    /^\S+requiredClaims has the invalid entry \S+ \(must be CLAIM=VALUE, such as hd=example.com\)$/m,
  ]),
  [{ ...minimal, voters: [1] }, /voters has the invalid entry 1 \(.*expected string/],
  [7, /a config must be a map/],
])('an invalid config is rejected with the name of the key: %j', (input, message) => {
  expect(() => nodeConfig(input)).toThrow(ConfigError);
  expect(() => nodeConfig(input)).toThrow(message);
});

test('each error is reported with its location and a suggestion', () => {
  expect(
    complaints({
      file: file('nodeId: 1\ndataDir: d\nvoters:\n  - 1@h\n\nlogLevel: inof\nlimit:\n  connectionsMax: 1\n'),
      env: { ODRADEK_PROT: '1', ODRADEK_LIMITS_CONNECTIONS_MAX: '0', ODRADEK_LOG_PRETTY: '1' },
      set: ['advertised.hots=x', 'electionTimeout=10s', 'limits.brokerHeartbeatMs=1 fortnight'],
    }),
  ).toEqual([
    'ODRADEK_PROT is an unknown variable; did you mean ODRADEK_PORT?',
    'n.yaml:7: limit is an unknown key; did you mean limits?',
    '--set advertised.hots=x: advertised.hots is an unknown key; did you mean advertisedHost?',
    '--set electionTimeout=10s: electionTimeout is an unknown key; did you mean limits.electionTimeoutMs?',
    'n.yaml:3: voters: "1@h" is not a valid voter; use id@host:port, such as 1@127.0.0.1:7001',
    'n.yaml:6: logLevel must be trace or debug or info or warn or error or silent, not "inof"; did you mean info?',
    'ODRADEK_LOG_PRETTY: logPretty must be true or false, not "1"',
    'ODRADEK_LIMITS_CONNECTIONS_MAX: limits.connectionsMax must be an integer from 1 to 1000000, not 0; did you mean 1?',
    '--set limits.brokerHeartbeatMs=1 fortnight: limits.brokerHeartbeatMs must be an integer of milliseconds from 10 to 60000, not "1 fortnight"; valid units are ms, s, m, h, d',
  ]);
});

test('a duration that is out of range is reported with units', () => {
  const set = ['security.issuers.staff.iatBackdateMs=11m', 'limits.brokerHeartbeatMs=5'];
  expect(complaints({ set })).toEqual(
    expect.arrayContaining([
      expect.stringMatching(/from 0 to 600000, not 11m \(660000\); did you mean 10m \(600000\)\?$/),
      expect.stringMatching(/from 10 to 60000, not 5; did you mean 10\?$/),
    ]),
  );
});

test('a missing key is reported with every way to set it', () => {
  expect(complaints({})).toEqual([
    expect.stringContaining(
      'nodeId is missing; set it in the file, with ODRADEK_NODE_ID or with --set nodeId=',
    ),
    expect.stringContaining('dataDir is missing'),
    expect.stringContaining('voters is missing'),
  ]);
});

test('Kubernetes service variables are distinguished from typos', () => {
  for (const [name, value] of [
    ['ODRADEK_PORT', 'tcp://10.0.0.1:7001'],
    ['ODRADEK_SERVICE_HOST', '10.0.0.1'],
    ['ODRADEK_PORT_7001_TCP_ADDR', '10.0.0.1'],
  ] as const) {
    expect(complaints({ file: minimalFile, env: { [name]: value } })).toEqual([
      expect.stringContaining(`${name}: set by Kubernetes`),
    ]);
  }
});

test('hostile keys and malformed files are rejected', () => {
  expect(complaints({ file: file('nodeId: [') })[0]).toMatch(/^n\.yaml:\d+: invalid YAML/);
  expect(complaints({ file: file('port: 1\nport: 2') })[0]).toMatch(/^n\.yaml:2: invalid YAML.*unique/);
  expect(complaints({ file: file('- 1') })[0]).toMatch(/YAML map/);
  expect(complaints({ file: minimalFile, set: ['__proto__.x=1'] })[0]).toMatch(/unknown key/);
  expect(complaints({ file: file('__proto__: { nodeId: 1 }\nconstructor: 2') })[0]).toMatch(/unknown key/);
  expect(complaints({ file: minimalFile, set: ['port'] })[0]).toMatch(/expected key=value/);
  expect(complaints({ file: minimalFile, set: ['limits=5'] })[0]).toMatch(/limits is a section/);
  expect(complaints({ file: minimalFile, set: ['port.x=5'] })[0]).toMatch(/port\.x is an unknown key/);
});

test('an allowed origin must be an exact origin', () => {
  const good = ['https://app.example.org', 'http://localhost:5173', 'chrome-extension://abcdef', '*'];
  expect(nodeConfig({ ...minimal, allowedOrigins: good }).allowedOrigins).toEqual(good);
  for (const bad of [
    'https://app.example.org/',
    'app.example.org',
    'https://App.example.org',
    'null',
    'https://*.org',
  ])
    expect(() => nodeConfig({ ...minimal, allowedOrigins: [bad] }), bad).toThrow('is not a valid origin');
});

test('a host must not include a scheme or port', () => {
  for (const good of ['a', 'a.example.net', '10.0.0.1', '::', '::1', 'fe80::1%eth0', '::ffff:10.0.0.1'])
    expect(nodeConfig({ ...minimal, advertisedHost: good }).advertisedHost).toBe(good);
  for (const bad of ['http://a', 'ws://a:7001', 'a:7001', 'a b', 'a/b', '10.0.0.1:7001'])
    expect(() => nodeConfig({ ...minimal, advertisedHost: bad }), bad).toThrow('is not a valid host');
});

test.each(['\n', '\r\n', '\r'])('a comment in a config file ends at the line break %j', (end) => {
  const file = { name: 'node.yaml', text: ['# A comment', 'port: 7100', ''].join(end) };
  const set = ['nodeId=1', 'dataDir=data', 'voters=1@127.0.0.1:7100'];
  expect(resolveConfig({ file, env: {}, set }).config.port).toBe(7100);
});
