/** Checks the commands and tables of schemas.md against a registry. `client-guide.test.ts` runs its programs. */

import { expect, test } from 'vitest';
import { type AvroOptions, avro } from '../../src/schemas/serdes/index.ts';
import { block, expectTranscript, shop, table } from './guide-examples.ts';

const NAME = { name: 'name', type: 'string' };
const AGE = { name: 'age', type: 'int' };
const OPTIONAL_AGE = { ...AGE, default: 0 };
const LONG_AGE = { ...AGE, type: 'long' };
const YEARS = { ...AGE, name: 'years' };

/** The schema of a user with a name and, optionally, one more field. */
const user = (field?: object) => ({ type: 'record', name: 'User', fields: field ? [NAME, field] : [NAME] });

/** The versions that each row of the tables stands for. */
const VERSIONS: Record<string, object[]> = {
  'Add a field with a default': [user(), user(OPTIONAL_AGE)],
  'Add a field without a default': [user(), user(AGE)],
  'Remove a field that has a default': [user(OPTIONAL_AGE), user()],
  'Remove a field that has no default': [user(AGE), user()],
  'Change int to long': [user(AGE), user(LONG_AGE)],
  'Change long to int': [user(LONG_AGE), user(AGE)],
  'Change int to string': [user(AGE), user({ ...AGE, type: 'string' })],
  'Rename a field that has no default': [user(AGE), user(YEARS)],
  'Rename that field, with its old name in aliases': [user(AGE), user({ ...YEARS, aliases: ['age'] })],
  'Add a field with a default, then remove the default': [user(), user(OPTIONAL_AGE), user(AGE)],
  'Give a field a default, then remove the field': [user(AGE), user(OPTIONAL_AGE), user()],
  'Add a field with a default, then another one': [
    user(),
    user(OPTIONAL_AGE),
    { ...user(), fields: [NAME, OPTIONAL_AGE, { ...YEARS, default: 0 }] },
  ],
};

async function shopWithRegistry() {
  const started = await shop(0);
  return { ...started, registry: `${started.cluster.node(1).url.replace('ws', 'http')}/registry` };
}

test.each(['Which changes each level accepts', 'Transitive levels'])(
  '%s: the registry decides as the table says',
  async (heading) => {
    const { registry } = await shopWithRegistry();
    const request = async (method: string, path: string, body: object) => {
      const headers = { 'content-type': 'application/json' };
      const response = await fetch(registry + path, { method, headers, body: JSON.stringify(body) });
      await response.text();
      return response.status;
    };
    let subjects = 0;
    const verdict = async (versions: readonly object[], compatibility: string) => {
      const subject = `subject-${subjects++}`;
      const statuses = [await request('PUT', `/config/${subject}`, { compatibility })];
      for (const schema of versions)
        statuses.push(
          await request('POST', `/subjects/${subject}/versions`, { schema: JSON.stringify(schema) }),
        );
      const last = statuses.pop();
      expect(new Set(statuses)).toEqual(new Set([200]));
      return last === 200 ? 'yes' : last === 409 ? 'no' : `status ${last}`;
    };

    const [[, ...levels], ...rows] = table('schemas', heading);
    const actual = [];
    for (const [change] of rows) {
      const row = [change];
      for (const level of levels) row.push(await verdict(VERSIONS[change], level));
      actual.push(row);
    }
    expect(actual).toEqual(rows);
  },
);

test('the commands print what the page shows', async () => {
  const { cluster } = await shop(0);
  await expectTranscript(block('schemas', 'Manage schemas'), cluster.bootstrap);
});

test('each listed mistake causes the listed error', async () => {
  const { own, registry } = await shopWithRegistry();
  await own.admin().createTopic({ name: 'users' });
  type Options = Omit<AvroOptions, 'registry'>;
  const send = (topic: string, options: Options, value: object = { name: 'Ada' }) =>
    own.producer({ value: avro({ registry, ...options }) }).send({ topic, value });
  const read = async (topic: string, options: Options = {}) => {
    await using consumer = own.consumer({ from: 'earliest', value: avro({ registry, ...options }) });
    await consumer.assign(topic);
    return await consumer.poll(30_000);
  };
  await send('orders', { schema: user() });
  await own.producer().send({ topic: 'returns', value: Uint8Array.of(0, 0, 0, 0, 99, 0) });
  await own.producer().send({ topic: 'invoices', value: '{"name":"Ada"}' });

  // In the order of the table's rows.
  const mistakes = [
    ['ClientError', () => send('orders', { schema: user(AGE) }, { name: 'Ada', age: 36 })],
    ['ClientError', () => send('orders', { schema: user({ ...AGE, type: 'integer' }) })],
    ['ClientError', () => send('users', {})],
    ['ClientError', () => send('orders', { schema: user(OPTIONAL_AGE), register: false })],
    ['ClientError', () => send('orders', { schema: user() }, { name: 7 })],
    ['DeserializationError', () => read('returns')],
    ['DeserializationError', () => read('invoices')],
    ['DeserializationError', () => read('orders', { schema: user(AGE) })],
  ] as const;
  const [, ...rows] = table('schemas', 'Troubleshoot');
  expect(rows).toHaveLength(mistakes.length);
  for (const [index, [message, errorCode]] of rows.entries()) {
    const [name, mistake] = mistakes[index];
    await expect(mistake(), message).rejects.toMatchObject({
      name,
      code: 'SERIALIZATION_FAILED',
      message: expect.stringContaining(message),
      ...(errorCode && { cause: { errorCode: Number(errorCode) } }),
    });
  }
});
