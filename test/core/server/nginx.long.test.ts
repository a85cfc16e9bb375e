/** Runs the nginx configuration of docs/operations/reverse-proxy.md in front of three nodes. It mostly waits. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { get, type RequestOptions } from 'node:https';
import { type AddressInfo, createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { Odradek } from '../../../src/client/node.ts';
import { Metadata } from '../../../src/core/protocol/messages/metadata.ts';
import { hasOpenssl, testCertificate } from '../transport/support/certificates.ts';
import { RawClient, startForEndUsers, tokenOf } from './support/end-users.ts';
import { metadataOf } from './support/kafka-listener.ts';
import { STEADY_LIMITS } from './support/steady-cluster.ts';

const NGINX = '/usr/sbin/nginx';
/** nginx connects from this address, so that the nodes do not trust the clients of the test. */
const PROXY = '127.0.0.2';

async function silentServer() {
  const server = createServer((socket) => socket.resume().on('error', () => {}));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { server, port: (server.address() as AddressInfo).port };
}

/** Starts nginx with the guide's configuration, and a location `/silent` whose upstream never responds. */
async function startNginx(nodeUrls: readonly string[]) {
  const { dir, certFile, keyFile, cert: ca } = testCertificate();
  const [silent, { server: reserved, port }] = await Promise.all([silentServer(), silentServer()]);
  const [, guide = ''] =
    /```nginx\n(.*?)```/s.exec(readFileSync('docs/operations/reverse-proxy.md', 'utf8')) ?? [];
  const site = guide
    .replace(/10\.0\.0\.1(\d):7001/g, (_, id) => new URL(nodeUrls[id - 1] ?? '').host)
    .replace('/etc/ssl/example.org.pem', certFile)
    .replace('/etc/ssl/example.org.key', keyFile)
    .replace(
      'listen 443 ssl;',
      `listen 127.0.0.1:${port} ssl; location /silent { proxy_pass http://127.0.0.1:${silent.port}; }`,
    );
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${name};`,
  );
  writeFileSync(
    `${dir}/nginx.conf`,
    `daemon off; master_process off; pid nginx.pid; events {}
    http { access_log off; proxy_bind ${PROXY}; ${temporary.join(' ')} ${site} }`,
  );
  await once(reserved.close(), 'close');
  const nginx = spawn(NGINX, ['-p', dir, '-c', 'nginx.conf', '-e', 'stderr'], {
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  const exited = once(nginx, 'exit');
  onTestFinished(async () => {
    nginx.kill();
    await exited;
    silent.server.close();
  });
  const request = async (path: string, options: RequestOptions = {}): Promise<IncomingMessage> => {
    const [response] = await once(
      get(`https://127.0.0.1:${port}${path}`, { ca, agent: false, ...options }),
      'response',
    );
    return response.setEncoding('utf8').on('error', () => {});
  };
  await expect.poll(async () => (await request('/v1/openapi.json')).resume().statusCode).toBe(200);
  return { ca, request, url: `wss://127.0.0.1:${port}/odradek` };
}

test.skipIf(!existsSync(NGINX) || !hasOpenssl)('users behind nginx (needs nginx and openssl)', async () => {
  const limits = { ...STEADY_LIMITS, connectionsPerAddressMax: 60 };
  const config = { security: { trustedProxies: [PROXY] }, limits };
  const { cluster, logged } = await startForEndUsers(config, 3);
  await expect.poll(() => cluster.nodes.every(({ image }) => image?.acls.size === 2)).toBe(true);
  const { ca, request, url } = await startNginx(cluster.nodes.map((node) => node.url));
  const client = new Odradek({
    bootstrap: url,
    oneAddress: true,
    tls: { ca },
    sasl: { token: () => tokenOf('ada') },
  });
  onTestFinished(() => client.close());
  const authorization = `Bearer ${await tokenOf('ada')}`;

  const subscription = client.subscribe('notes', { keyPrefix: 'ada/' });
  await subscription.ready;
  const statuses: string[] = [];
  subscription.on('status', () => statuses.push(subscription.status));
  const idle = await RawClient.as('ada', `${url}?node=2`, { ca });
  const events = await request('/v1/topics/notes/events?keyPrefix=ada/', { headers: { authorization } });
  expect(events.statusCode).toBe(200);
  let stream = '';
  events.on('data', (text) => {
    stream += text;
  });
  const timedOut = request('/silent');

  // A stranger at the same address sends bad tokens, and claims other addresses.
  const headers = { 'x-forwarded-for': '192.0.2.1', forwarded: 'for=192.0.2.2' };
  const office = { localAddress: '127.0.0.7', ca, headers };
  const guesses = Array.from({ length: 40 }, async () =>
    (await RawClient.open(url, office)).login('bad').catch(({ code }) => code),
  );
  const users = await Promise.all(
    Array.from({ length: 10 }, (_, index) => RawClient.as(`user-${index}`, url, office)),
  );
  expect(new Set(await Promise.all(guesses))).toEqual(new Set(['SASL_AUTHENTICATION_FAILED']));
  await users[0]?.call(Metadata, metadataOf('other'));
  expect(logged('Denied a request')).toMatchObject([{ principal: 'User:user-0', address: '127.0.0.7' }]);
  expect((await request('/metrics')).resume().statusCode).toBe(404);

  // nginx gives up on the silent upstream after 60 seconds. The other connections have been idle for longer.
  expect((await timedOut).resume().statusCode).toBe(504);
  const keys = ['ada/1', 'ada/2', 'ada/3', 'ada/4', 'ada/5', 'ada/6'];
  const producer = client.producer();
  for (const key of keys) await producer.send({ topic: 'notes', key, value: '1' });
  const received: unknown[] = [];
  for await (const { key } of subscription) {
    if (received.push(key) < keys.length) continue;
    expect(statuses).toEqual([]);
    break;
  }
  expect(received.sort()).toEqual(keys);
  for (const key of keys) await expect.poll(() => stream).toContain(key);
  expect((await idle.call(Metadata, metadataOf('notes'))).topics).toMatchObject([{ errorCode: 0 }]);
});
