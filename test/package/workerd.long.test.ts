import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { build } from 'esbuild';
import { beforeAll, describe, expect, test } from 'vitest';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { npmProject } from '../compat/client-packages.ts';

const project = npmProject('workerd@1.20261211.1');

const WORKER = `
  import { Odradek, string } from 'odradek';
  import { outbox } from 'odradek/outbox';
  const client = new Odradek({ bootstrap: BOOTSTRAP });
  let kept;
  const routes = {
    async send({ compression = 'none', bytes = 10 }) {
      const producer = client.producer({ compression });
      const { offset } = await producer.send({ topic: 'events', value: 'x'.repeat(bytes) });
      await producer.close();
      return offset;
    },
    async read({ offset }) {
      const own = new Odradek({ bootstrap: BOOTSTRAP });
      const consumer = own.consumer({ value: string });
      await consumer.assign([{ topic: 'events', partition: 0 }]);
      consumer.seek({ topic: 'events', partition: 0, offset: Number(offset) });
      const [{ value }] = await consumer.poll(5000);
      await own.close();
      return value.length;
    },
    add: () => client.queue('emails').add('hello').then(() => 'added'),
    forget: async () => (await client.producer().send({ topic: 'keys', key: 'a', value: 'one' })).topic,
    admin: async () => (await client.admin().describeCluster()).brokers.length,
    ping: () => client.ping().then(() => 'up'),
    status: async () => client.status(),
    lookUp: async () =>
      (await Promise.all([client.get('keys', 'a'), client.getLast('keys', 'a', 1)])).flat().map(({ value }) => value),
    async transaction() {
      const producer = client.producer({ transactionalId: 'slow' });
      await producer.transaction(async (transaction) => {
        await client.queue('emails').add('hello', { jobId: 'slow', transaction });
        await scheduler.wait(400);
      });
      await producer.close();
      return (await client.queue('emails').getJob('slow')).state;
    },
    async outbox() {
      const statements = [];
      const query = async (text) => [{ report: 'odradek.outbox {"rank":4,"hadXid":true,"tables":["a.b"]}', n: statements.push(text) }];
      await outbox({ query }).add('emails', 'hello');
      return statements.map((text) => text.includes('INSERT INTO "a"."b"'));
    },
    keep: async () => (await (kept ??= client.producer()).send({ topic: 'events', value: 'x' })).offset,
    durable: async (_, env) => (await env.WRITER.get(env.WRITER.idFromName('a')).fetch('http://writer/')).json(),
  };
  export class Writer {
    producer = client.producer();
    async fetch() {
      return Response.json((await this.producer.send({ topic: 'events', value: 'x' })).offset);
    }
  }
  export default {
    async fetch(request, env) {
      const { pathname, searchParams } = new URL(request.url);
      return Response.json(await routes[pathname.slice(1)](Object.fromEntries(searchParams), env).catch(String));
    },
  };`;

const configOf = (compatibility: string) => `
  using Workerd = import "/workerd/workerd.capnp";
  const config :Workerd.Config = (
    services = [
      (name = "main", worker = (
        modules = [(name = "worker", esModule = embed "worker.js")], ${compatibility},
        durableObjectNamespaces = [(className = "Writer", uniqueKey = "writer")],
        durableObjectStorage = (inMemory = void),
        bindings = [(name = "WRITER", durableObjectNamespace = "Writer")])),
      (name = "internet", network = (allow = ["127.0.0.1/32"]))],
    sockets = [(name = "http", address = "127.0.0.1:0", http = (), service = "main")]);`;

const connectionsIn = (metrics: string) =>
  Number(/^odradek_connections\{listener="ws"\} (\d+)/m.exec(metrics)?.[1]);

describe.skipIf(!project).each([
  ['compatibilityDate = "2026-12-01"', true],
  ['compatibilityDate = "2025-01-01", compatibilityFlags = ["nodejs_compat"]', true],
  ['compatibilityDate = "2025-01-01"', false],
])('workerd with %s', (compatibility, hasZlib) => {
  let cluster: TestCluster;
  let port = 0;
  const get = async (path: string) => (await fetch(`http://127.0.0.1:${port}/${path}`)).json();
  const untilDisconnected = () =>
    expect
      .poll(
        async () =>
          (await fetch(`${cluster.bootstrap.replace('ws', 'http')}/metrics`)).text().then(connectionsIn),
        { timeout: 10_000 },
      )
      .toBe(0);

  beforeAll(async () => {
    cluster = await startCluster({ topics: ['events', 'keys'] });
    const dir = mkdtempSync(join(tmpdir(), 'odradek-workerd-'));
    await build({
      stdin: { contents: WORKER, resolveDir: resolve('.') },
      // Wrangler bundles with these conditions.
      conditions: ['workerd', 'worker', 'browser'],
      define: { BOOTSTRAP: JSON.stringify(cluster.bootstrap) },
      bundle: true,
      format: 'esm',
      outfile: join(dir, 'worker.js'),
    });
    writeFileSync(join(dir, 'config.capnp'), configOf(compatibility));
    const program = createRequire(`${project}/`)('workerd').default;
    const workerd = spawn(program, ['serve', 'config.capnp', '--control-fd=1'], {
      cwd: dir,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    port = JSON.parse(String(await once(workerd.stdout, 'data'))).port;
    return async () => {
      workerd.kill('SIGKILL');
      await cluster.stop();
      rmSync(dir, { recursive: true });
    };
  }, 60_000);

  test('consecutive and concurrent requests share a client', async () => {
    expect([await get('send'), await get('send')]).toEqual([0, 1]);
    const offsets = await Promise.all(Array.from({ length: 8 }, () => get('send?compression=lz4')));
    expect(offsets.sort()).toEqual([2, 3, 4, 5, 6, 7, 8, 9]);
    expect([await get('add'), await get('add')]).toEqual(['added', 'added']);
  });

  test('requests that close nothing leave no connection open', async () => {
    expect(await Promise.all(['forget', 'add', 'admin'].map(get))).toEqual(['keys', 'added', 1]);
    await untilDisconnected();
  });

  test('consecutive and concurrent requests look up keys', async () => {
    await get('forget');
    const found = [await get('lookUp'), ...(await Promise.all([get('lookUp'), get('lookUp')]))];
    expect(found).toEqual(Array(3).fill(['one', 'one']));
    await untilDisconnected();
  });

  test('a shared client can ping in every request, but has no status', async () => {
    expect([await get('ping'), await get('ping')]).toEqual(['up', 'up']);
    expect(await get('status')).toContain('client.ping()');
    await untilDisconnected();
  });

  test('an object that has closed its idle connections works again', async () => {
    const offset = Number(await get('durable'));
    await untilDisconnected();
    expect(await get('durable')).toBe(offset + 1);
  });

  test('a transaction outlasts the idle time of its queue', async () => {
    expect(await get('transaction')).toBe('waiting');
  });

  test.each(['none', 'gzip', 'snappy', 'lz4', 'zstd'])(
    'a large record with compression %s',
    async (codec) => {
      let offset = await get(`send?compression=${codec}&bytes=500000`);
      if (codec === 'zstd' && !hasZlib) {
        expect(offset).toContain('nodejs_compat');
        const producer = cluster.client().producer({ compression: 'zstd' });
        ({ offset } = await producer.send({ topic: 'events', value: 'x'.repeat(500_000) }));
      }
      expect(await get(`read?offset=${offset}`)).toBe(500_000);
    },
  );

  test('the outbox follows the report of the database', async () => {
    expect(await get('outbox')).toEqual([false, true]);
  });

  test('only a Durable Object can keep a producer between requests', async () => {
    const offset = Number(await get('keep'));
    expect(await get('keep')).toContain('call client.producer() inside each request handler');
    expect([await get('durable'), await get('durable')]).toEqual([offset + 1, offset + 2]);
  });
});
