import { expect, test } from 'vitest';
import { parseConfig } from '../../../src/connectors/runtime/config-file.ts';
import { kinds } from '../../../src/connectors/sinks/kinds.ts';
import { checkedSettings } from '../../../src/connectors/sinks/settings.ts';
import { settingsOf } from '../../../src/connectors/sources/settings.ts';
import { withVariables } from '../../../src/core/platform/text/config-yaml.ts';
import { resolveConfig } from '../../../src/core/server/config/config-sources.ts';
import { mirrorSettingsOf } from '../../../src/mirrors/runner/settings.ts';

test('substitutes environment variables in every string, and reports a missing variable', () => {
  const config = {
    url: `postgres://\${USER}:\${WORD}@db`,
    list: [`\${USER}`, 1],
    retryMs: 5,
    price: '$5 {a}',
  };
  expect(withVariables(config, { USER: 'ada', WORD: '$&#"' })).toEqual({
    url: 'postgres://ada:$&#"@db',
    list: ['ada', 1],
    retryMs: 5,
    price: '$5 {a}',
  });
  expect(() => withVariables(config, { USER: 'ada' })).toThrow('variable WORD, which is not set');
});

const sourceOf = (text: string) =>
  settingsOf(parseConfig(`kind: postgres\nname: shop\nurl: postgres://db/app\n${text}`, { N: '100' }));

test('a variable can supply a nested number, and a text stays a text', () => {
  expect(sourceOf(`outbox:\n  topics: ['\${N}']\n  prefix: \${N}\n  retentionMs: \${N}`).outbox).toEqual({
    topics: ['100'],
    prefix: '100',
    retentionMs: 100,
  });
});

test('a list of outbox targets can be one name or empty, but an empty list of columns is rejected', () => {
  expect(sourceOf('outbox:\n  topics: orders\n  queues:').outbox).toMatchObject({ topics: ['orders'] });
  expect(() => sourceOf('tables:\n  - table: t\n    columns:')).toThrow('tables.0.columns');
});

test('a variable in brackets and the address of the cluster get a hint', () => {
  expect(() => sourceOf(`tables: [\${N}]`)).toThrow(`in quotes: ['\${NAME}']`);
  expect(() => sourceOf('tables: [t]\nbootstrap: ws://node')).toThrow('--bootstrap');
});

test('a no-break space from a web page gets a hint', () => {
  expect(() => parseConfig('name:\u00a0a\nurl: b', {})).toThrow('no-break space');
});

const { keys } = await kinds.opensearch();
const sinkOf = (text: string) =>
  checkedSettings(keys, parseConfig(`topics: [2024]\ngroup: 7\nurl: http://search\nindex: a\n${text}`, {}));

test.each(['123456', '007', '1e3', '0x1F', '1.50', '+1', '-0', '.inf', '12345678901234567890'])(
  'a key that expects a string gets %s as it is written',
  (password) => {
    expect(sinkOf(`password: ${password}`)).toMatchObject({ password, topics: ['2024'], group: '7' });
    const text = `nodeId: 1\ndataDir: /data\nvoters: [1@localhost:7001]\nrack: ${password}`;
    expect(resolveConfig({ file: { name: 'node.yaml', text } }).config.rack).toBe(password);
  },
);

test.each(['1000', '1e3', '0x3E8', '0o1750', '+1000', '1000.0', '01000', `\${MS:-1000}`])(
  '%s remains a number',
  (text) => {
    expect(sinkOf(`retryMs: ${text}`).retryMs).toBe(1000);
  },
);

test.each(['True', 'yes', 'on'])('%s is a boolean, as in the file of a node', (text) => {
  expect(sourceOf(`tables:\n  - table: 2024\n    only: ${text}`).tables).toMatchObject([
    { table: '2024', only: true },
  ]);
});

test('a key without a value is unset, unless that would select everything or drop a password', () => {
  expect(sinkOf('deadLetterTopic:\nunwrap: ~\nretryMs: # later\nedition:')).toEqual(sinkOf(''));
  expect(sourceOf('tables: [t]\nonMigration:\noutbox:')).toEqual(sourceOf('tables: [t]'));
  expect(() => mirrorSettingsOf(parseConfig('topic:\n#  - a', {}))).toThrow('topic: the value is empty');
  expect(() => sinkOf('password: #secret')).toThrow(/^password: the value is empty.*in quotes/);
  expect(sinkOf(`password: \${PW:-dev}`)).toMatchObject({ password: 'dev' });
});

test.each(['false', 'False', 'true'])('%s is a switch, and names no topic or directory', (flag) => {
  expect(() => sinkOf(`deadLetterTopic: ${flag}`)).toThrow('deadLetterTopic');
  expect(() => sourceOf(`tables: [t]\nstandbyMirror: ${flag}`)).toThrow('standbyMirror');
  expect(() => mirrorSettingsOf(parseConfig(`group: ${flag}`, {}))).toThrow('group');
  const text = `nodeId: 1\ndataDir: ${flag}\nvoters: [1@localhost:7001]`;
  expect(() => resolveConfig({ file: { name: 'node.yaml', text } })).toThrow('dataDir');
  expect(sinkOf(`password: '${flag}'`)).toMatchObject({ password: flag });
});

test('a comment on a later line is not the value of an empty key', () => {
  expect(sinkOf('deadLetterTopic:\n#retryMs: 5\nunwrap:\n  #debezium\n')).toEqual(sinkOf(''));
});

test('the numbers of YAML 1.1 keep their value', () => {
  expect(parseConfig('%YAML 1.1\n---\na: 010\nb: 1_000', {})).toEqual({ a: 8, b: 1000 });
});
