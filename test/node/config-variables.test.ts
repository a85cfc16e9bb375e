// biome-ignore-all lint/suspicious/noTemplateCurlyInString: config files use this syntax
import { expect, test } from 'vitest';
import { parseConfig } from '../../src/connectors/runtime/config-file.ts';
import type { DirectoryKind } from '../../src/core/server/config/config-placeholders.ts';
import { resolveConfig } from '../../src/core/server/config/config-sources.ts';
import { writtenConfig } from '../../src/core/server/config/written-config.ts';

const SECRET = 'a secret: #of [at] least ${16}';
const WITH_SECRET = 'security:\n  clusterSecret: ${CLUSTER_SECRET}';

function resolve(text: string, env: Record<string, string>, directories: Record<string, DirectoryKind> = {}) {
  const dataDir = text.includes('dataDir') ? '' : 'dataDir: d\n';
  const file = { name: 'n.yaml', text: `${text}\n${dataDir}nodeId: 1\nvoters: [1@h:1]\n` };
  return resolveConfig({ file, env, kindOf: (path) => directories[path] ?? 'empty' });
}

test.each(['empty', 'expanded'] as const)('a node whose directory is %s uses the variables', (kind) => {
  const text = `${WITH_SECRET}\n  superUsers: \${USERS}\n  acls: \${ACLS}\nrack: r-\${RACK}\nport: \${PORT:-7100}`;
  const env = { CLUSTER_SECRET: SECRET, RACK: '1', USERS: 'User:a,User:b', ACLS: 'yes' };
  const { config, placeholders } = resolve(text, env, { d: kind });
  expect(config).toMatchObject({
    rack: 'r-1',
    port: 7100,
    security: { clusterSecret: SECRET, superUsers: ['User:a', 'User:b'], acls: true },
  });
  expect(placeholders).toEqual({ literalKeys: [], settles: true });

  expect(() => resolve(WITH_SECRET, {}, { d: kind })).toThrow(
    /^n.yaml:2: the config refers to the environment variable CLUSTER_SECRET, which is not set$/,
  );
  expect(() => resolve(WITH_SECRET, { CLUSTER_SECRET: '' }, { d: kind })).toThrow('security.clusterSecret');
});

test('a key that the environment overrides does not need its variable', () => {
  const { config } = resolve('rack: ${RACK}', { ODRADEK_RACK: '${b}' });
  expect(config.rack).toBe('${b}');
});

test.each([
  ['${A}', { A: '1' }, '1'],
  ['${A:-dev}', {}, 'dev'],
  ['${A:-dev}', { A: '' }, 'dev'],
  ['${A:-dev}', { A: 'x' }, 'x'],
  ['${A-dev}', {}, 'dev'],
  ['a${A-dev}', { A: '' }, 'a'],
  ['${A:-${B}}', { A: 'x' }, 'x'],
  ['${A:-$-${B:-b}}', {}, '$-b'],
  ['${A:?set it}', { A: 'x' }, 'x'],
  ['${A:?set it}', { A: '' }, /A, which is not set \(set it\)/],
  ['${constructor}', {}, /constructor, which is not set/],
  ['[${A}]', { A: 'x' }, /must be in quotes/],
])('nodes and connectors read %s with %o alike', (written, env, expected) => {
  const text = `rack: ${written}`;
  for (const read of [() => resolve(text, env).config, () => parseConfig(text, env)])
    if (expected instanceof RegExp) expect(read).toThrow(expected);
    else expect(read()).toMatchObject({ rack: expected });
});

test("an error in a connector's YAML names the line, but does not quote it", () => {
  const read = () => parseConfig('name: a\nurl: postgres://u:hunter2@db\n  x: 1', {});
  expect(read).toThrow(/^line 2: invalid YAML/);
  expect(read).not.toThrow('hunter2');
});

test('an upgraded node uses the variable, and still accepts the placeholder as a secret', () => {
  const { config, placeholders, warnings } = resolve(
    WITH_SECRET,
    { CLUSTER_SECRET: SECRET },
    { d: 'literal' },
  );
  expect(config.security.clusterSecret).toBe(SECRET);
  expect(placeholders).toEqual({ literalKeys: [], clusterSecret: '${CLUSTER_SECRET}', settles: true });
  expect(warnings.join()).toContain('until every node has');
  expect(writtenConfig({ ...config, placeholders }).join()).not.toContain('CLUSTER_SECRET');
});

test.each([{}, { CLUSTER_SECRET: 'short' }])('an upgraded node starts with the variables %o', (env) => {
  const text = `${WITH_SECRET}\nrack: \${RACK}`;
  const { config, placeholders, warnings } = resolve(text, { ...env, RACK: 'a' }, { d: 'literal' });
  expect(config).toMatchObject({ rack: 'a', security: { clusterSecret: '${CLUSTER_SECRET}' } });
  expect(placeholders).toEqual({ literalKeys: ['security.clusterSecret'] });
  expect(warnings).toEqual([expect.stringContaining('security.clusterSecret is the text of a placeholder')]);
});

test('a placeholder that stays does not bring back that of the secret', () => {
  const text = `${WITH_SECRET}\nrack: \${RACK}`;
  const env = { CLUSTER_SECRET: SECRET };
  const kept = { literalKeys: ['rack'], settles: 'clusterSecret' };
  expect(resolve(text, env, { d: 'literal' }).placeholders).toEqual({
    ...kept,
    clusterSecret: '${CLUSTER_SECRET}',
  });
  expect(resolve(text, env, { d: 'secretExpanded' }).placeholders).toEqual(kept);
  expect(() => resolve(text, {}, { d: 'secretExpanded' })).toThrow('CLUSTER_SECRET, which is not set');
});

test('a file that no earlier release could have run with gets no exception', () => {
  const text = `${WITH_SECRET}\nport: \${PORT}`;
  const env = { CLUSTER_SECRET: SECRET, PORT: '7001' };
  expect(resolve(text, env, { d: 'literal' }).placeholders).toEqual({ literalKeys: [], settles: true });
  expect(() => resolve(text, { PORT: '7001' }, { d: 'literal' })).toThrow('CLUSTER_SECRET');
});

test('data stays where an earlier release has put it', () => {
  const text = 'dataDir: /data/${N}\ntieredStorage:\n  url: /tier/${N}';
  const literal = { dataDir: '/data/${N}', tieredStorage: { url: '/tier/${N}' } };
  for (const env of [{ N: 'a' }, {}]) {
    const { config, warnings } = resolve(text, env, { '/data/${N}': 'literal' });
    expect(config).toMatchObject(literal);
    expect(warnings).toHaveLength(2);
  }
  expect(resolve(text, { N: 'a' }).config).toMatchObject({
    dataDir: '/data/a',
    tieredStorage: { url: '/tier/a' },
  });
  expect(resolve(text, { N: 'a' }, { '/data/${N}': 'expanded' }).config.dataDir).toBe('/data/${N}');
  expect(() => resolve(text, { N: 'a' }, { '/data/${N}': 'literal', '/data/a': 'expanded' })).toThrow('both');
});

test.each(['${env:CLUSTER_SECRET}', '$(CLUSTER_SECRET)', '$MY_CLUSTER_SECRET', '{{ cluster_secret }}'])(
  'the secret %s causes a warning',
  (text) => {
    const warningsOf = (secret: string) => resolve('', { ODRADEK_SECURITY_CLUSTER_SECRET: secret }).warnings;
    expect(warningsOf(text)).toHaveLength(1);
    expect(warningsOf('$8fj2Kq0s7Lm31xZp')).toEqual([]);
  },
);
