import { chownSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { makeCertificate } from '../../../src/cli/cluster/certificates.ts';
import { fatalOf } from '../../../src/connectors/sources/failures.ts';
import { checkSource } from '../../../src/connectors/sources/index.ts';
import { Connection } from '../../../src/connectors/sources/postgres/connection.ts';
import { ReplicationStream } from '../../../src/connectors/sources/postgres/replication.ts';
import { nodeTimers } from '../../../src/core/platform/time/timers.ts';
import { hasPostgres, Postgres } from '../../counterparts/postgres.ts';
import { PATIENCE } from '../../patience.ts';
import { failure, PLAIN, useServers } from '../sources/support.ts';
import { forward, openSink, openSource, sessionSignal, sourceSettings, startProxy } from './support.ts';

const PORT = 'SHOW port';

function temporaryFile(): string {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-ssl-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return join(directory, 'password');
}

describe.skipIf(!hasPostgres)('connections to PostgreSQL', () => {
  const servers = useServers();

  describe('passwords', () => {
    const urlOf = (login = 'app', database = 'postgres') =>
      `postgres://${login}@127.0.0.1:${servers.postgres.port}/${database}`;
    const rotate = (password: string) => servers.postgres.sql(`ALTER ROLE app PASSWORD '${password}'`);

    beforeAll(async () => {
      const [file] = await servers.postgres.sql('SHOW hba_file');
      writeFileSync(
        file ?? '',
        'host all app 127.0.0.1/32 scram-sha-256\nhost all postgres 127.0.0.1/32 trust\n',
      );
      await servers.postgres.sql("CREATE ROLE app LOGIN SUPERUSER PASSWORD 'first'; SELECT pg_reload_conf()");
      await vi.waitFor(
        () => expect(servers.postgres.sql('SELECT', urlOf('app:wrong'))).rejects.toThrow(),
        PATIENCE,
      );
    });

    test('a file is read as editors save it, and replaces the password of the URL', async () => {
      const [passwordFile, password] = [temporaryFile(), ' pä%40ss@/# '];
      await rotate(password);
      const utf16 = Buffer.from(`\ufeff${password}\r\n`, 'utf16le');
      const texts = [password, `${password}\n`, `\ufeff${password}\r\n\r\n`];
      for (const content of [...texts, utf16, Buffer.from(utf16).swap16()]) {
        writeFileSync(passwordFile, content);
        const connection = await openSource({ url: urlOf('app:old'), passwordFile });
        expect(await connection.text('SELECT current_user')).toBe('app');
      }
    });

    test('a source outlasts a rotation in which the file lags behind, and logs no password', async () => {
      const f = await servers.fixture(PLAIN);
      const passwordFile = temporaryFile();
      await rotate('secret-1');
      writeFileSync(passwordFile, 'secret-1\n');
      await f.follow({ url: urlOf('app', f.name), passwordFile });
      await rotate('secret-2');
      await f.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'");
      await f.logged('password authentication failed');
      rmSync(passwordFile);
      await f.logged('passwordFile: ENOENT');
      writeFileSync(passwordFile, 'secret-2\n');
      await f.sql('INSERT INTO t VALUES (1, 1)');
      await f.expectMirror();
      expect(f.log.join()).not.toContain('secret');
    });

    test('a sink calls the function for each connection, and retries a rejected password', async () => {
      await rotate('token-1');
      const password = vi.fn(async () => 'token-1');
      const sink = await openSink({ url: urlOf(), table: 'rotated', password });
      expect(password.mock.calls).toEqual([
        [{ host: '127.0.0.1', port: servers.postgres.port, user: 'app' }],
      ]);
      await rotate('token-2');
      await servers.postgres.sql(
        "SELECT pg_terminate_backend(pid, 9000) FROM pg_stat_activity WHERE usename = 'app'",
      );
      await expect
        .poll(() => sink.write('{"n":1}').catch((error) => `${error.name}: ${error.message}`))
        .toMatch(/^Error: password authentication failed/);
      password.mockResolvedValue('token-2');
      await sink.write('{"n":2}');
      expect(await servers.postgres.sql('SELECT n FROM rotated')).toEqual(['2']);
    });

    test('an unusable password is retried, and no error reveals it', async () => {
      const fileOf = (content: string) => {
        const passwordFile = temporaryFile();
        writeFileSync(passwordFile, content);
        return { passwordFile };
      };
      const cases: [object, string][] = [
        [fileOf('\n'), 'is empty'],
        [fileOf('hunter2\nhunter2\n'), 'several lines'],
        [fileOf('hunter2'.repeat(20_000)), 'larger than'],
        [fileOf('hunter2'), 'authentication failed'],
        [{ password: () => JSON.parse('hunter2') }, 'failed with SyntaxError'],
        [{ password: async () => ({ token: 'hunter2' }) }, 'must return a string'],
      ];
      for (const [keys, part] of cases) {
        const config = { kind: 'postgres' as const, name: 'a', tables: ['t'], url: urlOf(), ...keys };
        const error = await checkSource(config).catch((error) => error);
        expect(error).toMatchObject(failure('UNAVAILABLE', part));
        expect(inspect(error, { depth: 9 })).not.toContain('hunter2');
      }
    });

    test('a wrong password in the URL is fatal', async () => {
      const url = urlOf('app:wrong');
      expect(await openSource({ url }).catch(fatalOf)).toMatchObject(
        failure('DATABASE_NOT_READY', 'password'),
      );
      await expect(openSink({ url })).rejects.toMatchObject(failure('STORE_REFUSES', 'password'));
    });
  });

  describe('several hosts', () => {
    let primary: Postgres;
    let standby: Postgres;
    const urlOf = (...hosts: (Postgres | string)[]) =>
      `postgres://postgres@${hosts.map((each) => (typeof each === 'string' ? each : `127.0.0.1:${each.port}`))}/postgres`;

    beforeAll(async () => {
      primary = await Postgres.start();
      standby = await primary.standby();
    });
    afterAll(() => Promise.all([primary.stop(), standby.stop()]));

    test('hosts that hang, disconnect or are standbys are skipped before the connect timeout', async () => {
      const [hanging, closing] = [await startProxy(undefined), await startProxy(primary.port)];
      closing.toClient = (_, client) => client.destroy();
      const url = urlOf(hanging.address, closing.address, standby, primary);
      const startMs = performance.now();
      expect(await (await openSource({ url })).text(PORT)).toBe(`${primary.port}`);
      expect(performance.now() - startMs).toBeLessThan(10_000);
      await expect.poll(() => hanging.open.size).toBe(0);
    });

    test('without a primary, the error names each host and is retried', async () => {
      const error = await openSource({ url: urlOf(standby, standby) }).catch((error) => error);
      expect(error.message).toContain(`127.0.0.1:${standby.port}: the server is a standby`);
      expect(fatalOf(error)).toBeUndefined();
    });

    test('an error that every host repeats is fatal', async () => {
      const error = await openSource({ url: `${urlOf(standby, primary)}_absent` }).catch(fatalOf);
      expect(error).toMatchObject(failure('DATABASE_NOT_READY', 'does not exist'));
    });

    test('target_session_attrs=read-write skips a primary that is read-only', async () => {
      await servers.postgres.sql(
        'CREATE ROLE fenced LOGIN; ALTER ROLE fenced SET default_transaction_read_only = on',
      );
      const [file] = await servers.postgres.sql('SHOW hba_file');
      writeFileSync(file ?? '', 'host all all 127.0.0.1/32 trust\n');
      await servers.postgres.sql('SELECT pg_reload_conf()');
      await primary.sql('CREATE ROLE fenced LOGIN');
      const url = `${urlOf(servers.postgres, servers.postgres)}?user=fenced`;
      await vi.waitFor(() => openSource({ url }), PATIENCE);
      await expect(openSource({ url: `${url}&target_session_attrs=read-write` })).rejects.toThrow(
        'read-only',
      );
    });

    test('the connections of a session reach one server, also behind one address', async () => {
      const balancer = await startProxy(primary.port);
      const [config, signal] = [{ url: urlOf(balancer.address, servers.postgres) }, sessionSignal()];
      const first = await vi.waitFor(async () => {
        const session = sessionSignal();
        expect(await (await openSource(config, session)).text(PORT)).toBe(`${primary.port}`);
        return session;
      }, PATIENCE);
      balancer.target = servers.postgres.port;
      const error = await openSource(config, first).catch((error) => error);
      expect(error.message).toContain('another server');
      expect(fatalOf(error)).toBeUndefined();
      expect(await (await openSource(config, signal)).text(PORT)).toBe(`${servers.postgres.port}`);
    });

    test('TLS verifies the name of each host', async () => {
      const [directory = ''] = await primary.sql('SHOW data_directory');
      const { certFile, keyFile } = makeCertificate(directory);
      for (const file of [certFile, keyFile])
        chownSync(file, statSync(directory).uid, statSync(directory).gid);
      await primary.sql(`ALTER SYSTEM SET ssl_cert_file = '${certFile}'; ALTER SYSTEM SET ssl_key_file = '${keyFile}';
        ALTER SYSTEM SET ssl = on; SELECT pg_reload_conf()`);
      // This spelling of 127.0.0.1 is not among the names of the certificate.
      const [unnamed, named] = [`127.1:${primary.port}`, `localhost:${primary.port}`];
      const tls = `?sslmode=verify-full&sslrootcert=${certFile}`;
      const connection = await vi.waitFor(() => openSource({ url: urlOf(unnamed, named) + tls }), PATIENCE);
      expect(connection.client.host).toBe('localhost');
      const error = await openSource({ url: urlOf(unnamed, unnamed) + tls }).catch(fatalOf);
      expect(error).toMatchObject(failure('DATABASE_NOT_READY', 'does not match'));
    });

    test('a sink and a source follow a failover', async () => {
      const url = urlOf(standby, primary);
      const sink = await openSink({ url });
      await sink.write('{"n":1}');
      await expect.poll(() => standby.sql('SELECT n FROM orders').catch(String)).toEqual(['1']);
      await primary.stop();
      await expect(sink.write('{"n":2}')).rejects.toMatchObject({ name: 'Error' });
      await standby.sql('SELECT pg_promote()');
      await sink.write('{"n":3}');
      expect(await standby.sql('SELECT n FROM orders ORDER BY n')).toEqual(['1', '3']);
      expect(await (await openSource({ url })).text(PORT)).toBe(`${standby.port}`);
    });
  });

  describe('timeouts', () => {
    test('no timeout of the role applies to a source', async () => {
      const f = await servers.fixture(PLAIN);
      const TIMEOUTS = "FROM pg_settings WHERE name ~ '^(statement|transaction|idle_session)_timeout$'";
      for (const name of await f.sql(`SELECT name ${TIMEOUTS}`))
        await f.sql(`ALTER DATABASE ${f.name} SET ${name} = '1min'`);
      for (const use of ['queries', 'replication'] as const) {
        const connection = await Connection.open(sourceSettings({ url: f.url }), use, sessionSignal());
        expect(await connection.rows(`SELECT name ${TIMEOUTS} AND setting <> '0'`)).toEqual([]);
      }
    });

    test('a query times out only if nothing arrives, even within one row', async () => {
      const proxy = await startProxy(servers.postgres.port);
      const connection = await openSource({ url: `postgres://postgres@${proxy.address}/postgres` });
      const timers = new Set<{ readonly timer: () => void }>();
      const { set, clear } = nodeTimers;
      vi.spyOn(nodeTimers, 'set').mockImplementation((delayMs, fire) => {
        if (delayMs !== 60_000) return set(delayMs, fire);
        const timer = { timer: fire };
        timers.add(timer);
        return timer;
      });
      vi.spyOn(nodeTimers, 'clear').mockImplementation(
        (timer) => timers.delete(timer as never) || clear(timer),
      );
      const held: (() => void)[] = [];
      proxy.toClient = (chunk, client) => held.push(() => client.write(chunk.subarray(0, 100)));
      const result = connection.text("SELECT repeat('x', 1000)");
      const [first] = timers;
      await expect.poll(() => held.length).toBeGreaterThan(0);
      held[0]?.();
      await expect.poll(() => first && timers.has(first)).toBe(false);
      expect(timers.size).toBe(1);
      for (const { timer } of timers) timer();
      await expect(result).rejects.toThrow('did not respond');
    });

    async function startStream() {
      const f = await servers.fixture(`${PLAIN} CREATE PUBLICATION p FOR TABLE t`);
      // The fixture can drop the slot only after the WAL sender has released it.
      const active = `SELECT 1 FROM pg_replication_slots WHERE slot_name = '${f.slot}' AND active`;
      onTestFinished(() => vi.waitFor(async () => expect(await f.sql(active)).toEqual([]), PATIENCE));
      const proxy = await startProxy(f.postgres.port);
      const url = `postgres://postgres@${proxy.address}/${f.name}?sslmode=disable`;
      const [settings, signal] = [
        sourceSettings({ url, name: f.name, sessionTimeoutMs: 1_000 }),
        sessionSignal(),
      ];
      await f.sql(
        `ALTER PUBLICATION p RENAME TO ${f.slot}; SELECT pg_create_logical_replication_slot('${f.slot}', 'pgoutput')`,
      );
      const stream = new ReplicationStream(
        await Connection.open(settings, 'replication', signal),
        settings,
        0n,
        signal,
      );
      await stream.started;
      const untilInsert = async (): Promise<void> => {
        while (!(await stream.take(1_000)).some(({ tag }) => tag === 'row'));
      };
      return { f, proxy, untilInsert };
    }

    test('a WAL sender that is too busy to send keepalives keeps its connection', async () => {
      const { f, proxy, untilInsert } = await startStream();
      // Like the decoding of a table rewrite, a wait for this catalog keeps the sender from its socket.
      const [writer, locker] = [await f.connect(), await f.connect()];
      await writer.query('BEGIN; INSERT INTO t VALUES (1, 1)');
      await locker.query('BEGIN; LOCK pg_publication_rel');
      let heartbeats = 0;
      proxy.toServer = (chunk, server, number) => {
        if (number === 0 && ++heartbeats === 20) void locker.query('COMMIT');
        forward(chunk, server);
      };
      await writer.query('COMMIT');
      await untilInsert();
      expect(heartbeats).toBeGreaterThanOrEqual(20);
    });

    test.each([
      ['the whole network', Number.POSITIVE_INFINITY, true],
      ['the stream alone', 0, true],
      ['one direction of the stream', 0, false],
    ])('the loss of %s is detected after twice sessionTimeoutMs', async (_, lastLost, isBothWays) => {
      const { proxy, untilInsert } = await startStream();
      let heartbeats = 0;
      proxy.toClient = (chunk, client, number) => number > lastLost && forward(chunk, client);
      proxy.toServer = (chunk, server, number) => {
        if (number === 0) heartbeats++;
        if (number > lastLost || !isBothWays) forward(chunk, server);
      };
      await expect(untilInsert()).rejects.toThrow('silent for twice sessionTimeoutMs');
      expect(heartbeats).toBeLessThanOrEqual(13);
    });
  });
});
