/** `odradek users` and `odradek sessions`, as processes that authenticate with a token. */

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { defineApp } from '../../src/app/index.ts';
import { tokenReader } from '../../src/cli/credentials.ts';
import { startCluster } from '../../src/testing/index.ts';
import { security } from '../core/server/support/owner.ts';
import { oauthBearer, tokenOf } from '../http/support.ts';
import { runBin } from './support/bin.ts';

async function start() {
  const cluster = await startCluster({ config: { security: { ...security, oauthBearer } } });
  vi.stubEnv('ODRADEK_TOKEN', await tokenOf('admin'));
  onTestFinished(() => {
    vi.unstubAllEnvs();
    return cluster.stop();
  });
  const run = async (line: string) => {
    const { status, stdout, stderr } = await runBin('odradek', [
      ...line.split(' '),
      '--bootstrap',
      cluster.bootstrap,
    ]);
    expect(status, stderr).toBe(0);
    return stdout + stderr;
  };
  return { cluster, run };
}

test('a token works for the registry, and ACLs that cannot match are reported', async () => {
  const { run } = await start();
  await run('schemas list');
  for (const line of ['acls deny user:sam read --topic t', 'acls list'])
    expect(await run(line)).toContain('warning: an ACL of user:sam does not match');
});

test('an application connects with the token, unless it has other credentials', async () => {
  const { bootstrap } = (await start()).cluster;
  const app = defineApp({ name: 'shop', edition: 2027 });
  const connected = app.connect({ bootstrap });
  onTestFinished(() => connected.close());
  await connected.client.admin().createTopic({ name: 'orders' });
  vi.stubEnv('ODRADEK_TOKEN_FILE', 'token');
  await expect(app.run({ client: { bootstrap } })).rejects.toMatchObject({ code: 'INVALID_CONFIG' });
  await app.connect({ bootstrap, sasl: { token: () => 'other' } }).close();
});

test('a password is rotated, and its user is removed', async () => {
  const { cluster, run } = await start();
  const created = await run('users set admin');
  expect(created).toContain('the new user admin is a super user');
  const password = /of admin: (\S+)/.exec(created)?.[1] ?? '';
  await cluster
    .client({ sasl: { username: 'admin', password } })
    .admin()
    .listTopics();
  await run('users rotate admin');
  expect(await run('sessions list User:admin')).toContain('SCRAM-SHA-256 (old password)');
  expect(await run('users revoke admin')).toBe('revoked the old password of admin\n');
  expect(await run('users remove admin')).toContain('remove User:admin from security.superUsers');
  expect(await run('sessions end User:admin')).toContain('ended the sessions');
});

test('a token file is read each time, and no error quotes a token', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'odradek-token-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const env = { ODRADEK_TOKEN_FILE: join(directory, 'token') };
  expect(() => tokenReader(env)).toThrow(/^cannot read the file in ODRADEK_TOKEN_FILE \(ENOENT\)$/);
  await writeFile(env.ODRADEK_TOKEN_FILE, 'first');
  const read = tokenReader(env);
  await writeFile(env.ODRADEK_TOKEN_FILE, 'second\r\n');
  expect(read?.()).toBe('second');
  expect(() => tokenReader({ ...env, ODRADEK_TOKEN: 'x' })).toThrow('set either');
  expect(() => tokenReader({ ODRADEK_TOKEN: 'Bearer x' })).toThrow('only the token');
});
