import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import WebSocket from 'ws';
import { OdradekLive } from '../../src/client/live/node.ts';
import { startCluster } from '../../src/testing/index.ts';
import { runBin } from './support/bin.ts';
import { startDev } from './support/dev.ts';

async function connectFrom(origin: string, url: string) {
  const socket = new WebSocket(url, 'odradek.v1', { origin });
  await once(socket, 'open');
  socket.terminate();
}

test('odradek dev needs no set-up, and keeps its data after Ctrl-C', async () => {
  const first = await startDev();
  expect(first.kafka).toMatch(/^127\.0\.0\.1:[1-9]\d+$/);
  expect(readFileSync(join(first.data, '.gitignore'), 'utf8')).toBe('*\n');
  expect(await (await fetch(`${first.schemas}/subjects`)).json()).toEqual([]);
  const produced = await runBin('odradek', ['produce', 'notes', '--bootstrap', first.bootstrap], 'kept\n');
  expect(produced).toMatchObject({ status: 0, stderr: '' });

  await connectFrom('http://localhost:5173', first.bootstrap);
  await expect(connectFrom('http://localhost.example.org:5173', first.bootstrap)).rejects.toThrow('403');

  first.child.kill('SIGINT');
  expect(await first.ended).toMatchObject({
    status: 0,
    stderr: '',
    stdout: expect.not.stringMatching(/Fenced|lost its/),
  });
  const second = await startDev(`dataDir=${first.data}`);
  const args = ['consume', 'notes', '--group', 'g', '--exit-at-end', '--bootstrap', second.bootstrap];
  expect((await runBin('odradek', args)).stdout).toBe('kept\n');
  second.child.kill('SIGINT');
  await second.ended;
});

test('odradek dev prints its addresses only once it serves requests', async () => {
  const dev = await startDev('logLevel=info', 'registry.port=');
  dev.child.kill('SIGINT');
  const { stdout } = await dev.ended;
  expect(stdout.slice(0, stdout.indexOf('"bootstrap"'))).toContain('Unfenced');
});

function sendWithToken(bootstrap: string) {
  const client = new OdradekLive({ bootstrap, sasl: { token: () => 'any-token' } });
  onTestFinished(() => client.close());
  return client.send({ topic: 'notes', value: 'tea' });
}

test('odradek dev accepts any token, and warns once that it does', async () => {
  const dev = await startDev();
  await sendWithToken(dev.bootstrap);
  expect(await sendWithToken(dev.bootstrap)).toMatchObject({ offset: 1 });
  dev.child.kill('SIGINT');
  expect((await dev.ended).stdout.match(/Tokens are not verified/g)).toHaveLength(1);
});

test.each([
  [['security.acls=true', 'security.superUsers=User:ANONYMOUS'], 'set security.oauthBearer'],
  [['security.loginRequired=true'], 'set security.oauthBearer'],
  [
    [`security.oauthBearer.secret=${'s'.repeat(32)}`, 'security.oauthBearer.expectedAudience=a'],
    'invalid token',
  ],
])('odradek dev with %j rejects an unverified token', async (settings, message) => {
  const { bootstrap } = await startDev(...settings);
  await expect(sendWithToken(bootstrap)).rejects.toThrow(message);
});

test('no other node ignores tokens, and no config key makes it', async () => {
  const cluster = await startCluster({ nodes: 1, topics: ['notes'], config: { createTopicsOnUse: true } });
  onTestFinished(() => cluster.stop());
  await expect(sendWithToken(cluster.bootstrap)).rejects.toThrow('set security.oauthBearer');
  const { status, stderr } = await runBin('odradek', ['start', '--set', 'isDevelopment=true']);
  expect([status, stderr]).toEqual([2, expect.stringContaining('isDevelopment')]);
});
