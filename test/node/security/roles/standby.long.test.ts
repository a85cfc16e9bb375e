/** Feeds and promotes a standby with the commands. */

import { spawn } from 'node:child_process';
import { resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { revokeRole } from '../../../../src/client/admin/role-changes.ts';
import { DescribeHeldCut } from '../../../../src/mirrors/protocol/messages/standby.ts';
import { runBin } from '../../../cli/support/bin.ts';
import { PASSWORD, withRoles } from '../../../core/security/roles/support.ts';

const DENIED = { code: 'CLUSTER_AUTHORIZATION_FAILED' };
const eventually = <Value>(read: () => Value) =>
  expect.poll(() => read(), { timeout: 60_000, interval: 200 });

test('a feeder copies roles, administers nothing, and loses its role with the promotion', async () => {
  const adder = { role: 'adder', name: 'mail' } as const;
  const source = await withRoles({
    mirror: { role: 'standby-source', name: '*' },
    web: adder,
    former: adder,
  });
  const target = await withRoles({ mirror: { role: 'standby-target', name: 'default' } });
  await source.root.queue('mail').configure({ attempts: 7 });
  await source.as('web').queue('mail').add(1, { jobId: 'a' });
  const env = {
    ...process.env,
    ODRADEK_USER: 'mirror',
    ODRADEK_PASSWORD: PASSWORD,
    ODRADEK_SOURCE_USER: 'mirror',
    ODRADEK_SOURCE_PASSWORD: PASSWORD,
  };
  const sides = [`--from=${source.cluster.bootstrap}`, `--bootstrap=${target.cluster.bootstrap}`];
  const runMirror = async (flags: readonly string[], { cluster }: typeof target) => {
    const admin = cluster.client({ clientId: 'odradek-cli' }).admin();
    const child = spawn(resolve('bin/odradek'), ['mirror', 'run', '--standby', ...flags], {
      env,
      stdio: 'ignore',
    });
    onTestFinished(() => void child.kill('SIGKILL'));
    await eventually(
      async () => (await admin.describeMirrors())[0]?.standby?.recoveryPointSeconds,
    ).toBeTypeOf('number');
  };
  await runMirror(sides, target);
  await revokeRole(source.root.internalCluster(), 'User:former', adder);
  expect(await target.admin.listAcls({ principal: 'User:web' })).toEqual([]);

  const feed = (site: typeof source, mirror: string) =>
    site.as('mirror').internalCluster().sendAny(DescribeHeldCut, { mirror, withItemKeys: false }, 0);
  await feed(target, 'default');
  await expect(feed(target, 'another')).rejects.toMatchObject(DENIED);
  await expect(feed(source, 'default')).rejects.toMatchObject(DENIED);
  for (const site of [source, target])
    await expect(site.as('mirror').admin().setPassword('web', 'taken over')).rejects.toMatchObject(DENIED);

  expect(await runBin('odradek', ['mirror', 'promote', ...sides])).toMatchObject({ status: 0 });
  await expect(feed(target, 'default')).rejects.toMatchObject(DENIED);
  expect(await target.as('web').queue('mail').add(1, { jobId: 'a' })).toMatchObject({ duplicate: true });
  expect(await target.admin.listAcls({ principal: 'User:former' })).toEqual([]);
  expect(await target.admin.listAcls({ principal: 'User:mirror', operation: 'read' })).toEqual([]);
  // The former primary accepts the feeder of the reversed link. Unlike the CLI, a client would be redirected.
  const grant = ['acls', 'grant', 'User:mirror', 'standby-target', 'default'];
  expect(await runBin('odradek', [...grant, `--bootstrap=${source.cluster.bootstrap}`])).toMatchObject({
    status: 0,
  });
  await target.grant('mirror', { role: 'standby-source', name: '*' });
  await target.grant('former', adder);
  const back = [`--from=${target.cluster.bootstrap}`, `--bootstrap=${source.cluster.bootstrap}`];
  expect(await runBin('odradek', ['mirror', 'reverse', ...back])).toMatchObject({ status: 0 });
  await runMirror(back, source);
  expect(await runBin('odradek', ['mirror', 'promote', ...back])).toMatchObject({ status: 0 });
  expect(await source.as('former').queue('mail').add(1, { jobId: 'a' })).toMatchObject({ duplicate: true });
}, 120_000);
