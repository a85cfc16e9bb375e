import { expect, test } from 'vitest';
import { faultOf } from '../../../src/connectors/postgres/sql-states.ts';
import { parseArray } from '../../../src/connectors/sinks/postgres/containers.ts';
import { postgres } from '../../../src/connectors/sinks/postgres/index.ts';
import { checkedSettings } from '../../../src/connectors/sinks/settings.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { sinkRecord } from './records.ts';

test.each([
  ['{}', []],
  [' { a b , "c,\\"d" ,NULL,"NULL",""} ', ['a b', 'c,"d', null, 'NULL', '']],
  ['{{1},{2}}', [['1'], ['2']]],
  ...['', 'a', '{', '{a}}', '{a,}', '{,a}', '{a}{b}', '{a},{b}', '{"a"b}', '[1:1]={a}'].map((text) => [text]),
] as [string, unknown][])('the text form of an array: %s', (text, expected?) => {
  expect(parseArray(text)).toEqual(expected);
});

test.each([
  ['57P01', 'again'],
  ['53300', 'again'],
  ['25006', 'again'],
  ['ECONNREFUSED', 'again'],
  ['EPIPE', 'again'],
  ['22003', 'record'],
  ['23505', 'record'],
  ['42P01', 'config'],
  ['28P01', 'config'],
  ['SELF_SIGNED_CERT_IN_CHAIN', 'config'],
])('the error %s: %s', (code, fault) => {
  expect(faultOf(Object.assign(new Error('no'), { code }))).toBe(fault);
});

test.each([
  ['Connection terminated unexpectedly', 'again'],
  ['Query read timeout', 'again'],
  ['The server does not support SSL connections', 'config'],
  ['SASL: SCRAM-SERVER-FIRST-MESSAGE: client password must be a string', 'config'],
])('an error without a code: %s: %s', (message, fault) => {
  expect(faultOf(new Error(message))).toBe(fault);
});

test('mode: copy previews rows and deletes, and rejects the settings that it replaces', async () => {
  const config = { topics: 'orders', group: 'g', url: 'postgres://127.0.0.1/unused', mode: 'copy' };
  const headers = [{ key: 'odradek.columns', value: Buffer.from('debezium;1;int4;0') }];
  const records = [
    sinkRecord({ key: '{"id":1}', value: '{"after":{"id":1}}', headers }),
    sinkRecord({ key: '{"id":1}', value: null }),
    sinkRecord({ key: '{"id":1}', value: '{}' }),
  ];
  expect(await postgres.preview(checkedSettings(postgres.keys, config), records)).toMatch(
    /^orders: \{"id":1\}\norders: delete \{"id":1\}\n.* would be deferred/,
  );
  const settings = checkedSettings(postgres.keys, { ...config, primaryKey: ['id'] });
  await expect(postgres.open(settings, silentLogger)).rejects.toMatchObject({ code: 'INVALID_CONFIG' });
});
