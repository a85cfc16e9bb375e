import { expect, test } from 'vitest';
import { parseConfig } from '../../../src/connectors/runtime/config-file.ts';
import { settingsOf } from '../../../src/connectors/sources/settings.ts';
import { withVariables } from '../../../src/platform/text/config-yaml.ts';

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
