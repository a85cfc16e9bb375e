/** Runs the commands that copy schemas and ACLs, and a mirror whose source requires tokens and hides groups. */

import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { registryUrl } from '../../src/cli/schema-values.ts';
import { entriesOf } from '../../src/client/admin/roles.ts';
import { RemoteRegistry } from '../../src/mirrors/runner/remote-registry.ts';
import { readRegistry } from '../../src/mirrors/runner/schema-import.ts';
import { SchemaRegistry } from '../../src/schemas/serdes/registry-client.ts';
import { startCluster } from '../../src/testing/index.ts';
import { run } from '../compat/support.ts';
import { AUDIENCE, Issuer } from '../core/server/support/issuer.ts';
import { owner, security } from '../core/server/support/owner.ts';

const ODRADEK = 'bin/odradek';
const TIMEOUT = { timeout: 180_000 };
const eventually = <Value>(read: () => Value) =>
  expect.poll(() => read(), { timeout: 60_000, interval: 300 });

const versionsAt = (url: string) => readRegistry(new RemoteRegistry({ url }));
const recordOf = (name: string, type: string, field = 'a') => ({
  schema: JSON.stringify({ type: 'record', name, fields: [{ name: field, type }] }),
});

test('copy-schemas keeps ids, versions, references, deletions and configs', TIMEOUT, async () => {
  await using source = await startCluster({ nodes: 1 });
  await using target = await startCluster({ nodes: 1 });
  const [from, to] = [registryUrl(source.bootstrap), registryUrl(target.bootstrap)];
  const [original, copy] = [new SchemaRegistry({ url: from }), new SchemaRegistry({ url: to })];
  const copySchemas = (...rest: string[]) =>
    run(ODRADEK, [
      'mirror',
      'copy-schemas',
      `--source-registry=${from}`,
      `--bootstrap=${target.bootstrap}`,
      ...rest,
    ]);
  await original.setCompatibility('FULL');
  await original.setCompatibility('NONE', 'orders-value');
  await original.register('orders-value', recordOf('Order', 'int'));
  await original.register('money', recordOf('Money', 'long'));
  const references = [{ name: 'Money', subject: 'money', version: 1 }];
  await original.register('orders-value', { ...recordOf('Order', 'Money'), references });
  await original.delete('orders-value', { version: 1 });
  await original.register(':.team:gone', {
    schemaType: 'PROTOBUF',
    schema: 'syntax = "proto3"; message M {}',
  });
  await original.delete(':.team:gone');

  expect((await copySchemas('--dry-run')).stdout).toContain('Would copy 4 of 4 schema versions');
  expect(await copy.subjects()).toEqual([]);
  expect(await copySchemas()).toMatchObject({ status: 0, stdout: expect.stringContaining('IMPORT mode') });
  expect(await versionsAt(to)).toEqual(await versionsAt(from));
  expect((await versionsAt(to)).filter(({ isDeleted }) => isDeleted)).toHaveLength(2);
  expect([await copy.compatibility('money'), await copy.compatibility('orders-value')]).toEqual([
    'FULL',
    'NONE',
  ]);
  await expect(copy.register('parcels-value', recordOf('Parcel', 'int'))).rejects.toThrow('import mode');

  await original.register('later', recordOf('Later', 'int'));
  expect((await copySchemas()).stdout).toContain('Copied 1 of 5');
  await copy.setMode('READWRITE');
  await copy.register('parcels-value', recordOf('Parcel', 'int', 'grams'));
  await original.register('payments-value', recordOf('Payment', 'int', 'cents'));
  expect(await copySchemas()).toMatchObject({
    status: 1,
    stderr: expect.stringMatching(/nothing was copied.*ids 5 \(payments-value\)/),
  });
  expect(await copy.mode()).toBe('READWRITE');
});

test('tokens, hidden groups and topics, and copy-acls', TIMEOUT, async ({ onTestFinished }) => {
  const issuer = await Issuer.start();
  const dir = mkdtempSync(join(tmpdir(), 'odradek-token-'));
  onTestFinished(() => {
    issuer.close();
    rmSync(dir, { recursive: true });
  });
  const oauthBearer = { jwksEndpointUrl: issuer.url, expectedAudience: [AUDIENCE] };
  await using source = await startCluster({ nodes: 1, config: { security: { ...security, oauthBearer } } });
  await using target = await startCluster({ nodes: 1, config: { security } });
  const [admin, targetAdmin] = [source.client(owner).admin(), target.client(owner).admin()];
  await targetAdmin.setPassword('admin', 'a-test-password');
  await admin.createTopic({ name: 'orders', partitions: 1 });
  await admin.alterOffsets('billing', [{ topic: 'orders', partition: 0, offset: 0 }]);
  await admin.createAcls(entriesOf('User:mirror', { role: 'mirror-source', name: 'orders' }));
  const file = join(dir, 'token');
  const args = (
    action: string,
    token = `--source-token-file=${file}`,
    from = source.node(1).kafkaAddress,
  ) => [
    'ODRADEK_USER=admin',
    'ODRADEK_PASSWORD=a-test-password',
    ODRADEK,
    'mirror',
    action,
    `--bootstrap=${target.bootstrap}`,
    `--from=${from}`,
    token,
  ];

  writeFileSync(file, await issuer.tokenFor('mirror', { aud: 'another cluster' }));
  expect((await run('env', args('run'))).stderr).toContain('check the token');
  const failed = await run('env', args('run', '--source-token-command=echo expired >&2; exit 3 # secret'));
  expect(failed.stderr).toContain('no token from --source-token-command: it exited with status 3: expired');
  expect(failed.stderr).not.toContain('secret');

  writeFileSync(file, `${await issuer.tokenFor('mirror')}\n`);
  const child = spawn('env', args('run', `--source-token-command=cat ${file}`), { stdio: 'ignore' });
  onTestFinished(() => void child.kill('SIGKILL'));
  await eventually(() => targetAdmin.describeMirrors()).toMatchObject([{ topics: [{ state: 'mirroring' }] }]);
  expect(await run('env', args('verify', undefined, source.bootstrap))).toMatchObject({
    status: 0,
    stderr: expect.stringMatching(/ACLs may hide groups.*ACLs may hide topics/s),
  });

  const allowed = { permission: 'allow', principal: 'User:mirror', operation: 'describe' } as const;
  await admin.createAcls([
    { ...allowed, resource: 'cluster', name: 'kafka-cluster' },
    { ...allowed, resource: 'topic', name: '*' },
    { ...allowed, permission: 'deny', resource: 'topic', name: 'secret.', pattern: 'prefixed' },
  ]);
  expect(await run('env', [...args('verify'), '--strict'])).toMatchObject({
    status: 1,
    stderr: expect.stringMatching(/^odradek: Warning: group billing: .*\n.*--strict allows no warning/),
  });

  expect((await run('env', [...args('copy-acls'), '--dry-run'])).stdout).toContain(
    'deny User:mirror describe on topic prefix "secret."',
  );
  expect(await targetAdmin.listAcls()).toEqual([]);
  expect(await run('env', args('copy-acls'))).toMatchObject({ status: 0, stderr: '' });
  expect(new Set(await targetAdmin.listAcls())).toEqual(new Set(await admin.listAcls()));

  child.kill('SIGTERM');
  await eventually(async () => {
    await run('env', args('run', '--source-token-command=echo secret >&2; exit 3'));
    return targetAdmin.describeMirrors();
  }).toMatchObject([{ failure: { message: 'no token from --source-token-command' } }]);
});
