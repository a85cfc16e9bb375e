import { expect, test } from 'vitest';
import { defineApp, typed } from '../../../src/app/index.ts';
import { remoteStores } from '../../../src/cli/app/remote-stores.ts';

test.each([
  ['', []],
  ['postgres://me:p@ss@127.0.0.1:5432/shop', []],
  ['postgres://[::1]:5432,localhost/shop', []],
  ['postgres:///shop?host=/run/postgresql', []],
  ['postgres://%2Frun%2Fpostgresql/shop', []],
  ['postgres://me:secret@db.invalid/shop', ['db.invalid']],
  ['postgres://localhost:1,db.invalid:2/shop', ['db.invalid']],
  ['postgres://localhost/shop?host=db.invalid', ['db.invalid']],
  ['postgres:///shop', ['default.invalid']],
  ['postgres://me:sec/ret@db.invalid/shop', ['an unknown host']],
])('the remote hosts of "%s" are %j', (url, hosts) => {
  const found = remoteStores([{ kind: 'postgres', url }], { PGHOST: 'default.invalid' });
  expect(found).toEqual(hosts.map((host) => `postgres at ${host}`));
});

test("a sink is remote through the application's database, or without an endpoint", () => {
  const app = defineApp({ name: 'shop', edition: 2027, database: 'postgres://db.invalid/shop' })
    .topic('orders', { value: typed() })
    .sink('report', { from: 'orders', postgres: {} })
    .sink('archive', { from: 'orders', s3: { bucket: 'orders' } })
    .sink('local', { from: 'orders', gcs: { bucket: 'orders', endpoint: 'http://localhost:4443' } });
  expect(remoteStores(app.sinkConfigs(), {})).toEqual(['postgres at db.invalid', 's3']);
});

test('a declaration cannot choose a cluster, so all commands use the same one', () => {
  // @ts-expect-error
  const define = () => defineApp({ name: 'shop', edition: 2027, client: { bootstrap: 'ws://127.0.0.1:1' } });
  expect(define).toThrow('ODRADEK_BOOTSTRAP');
});
