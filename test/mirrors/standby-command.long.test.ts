/** Runs a standby between two secured clusters with the commands, and with only the documented role. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, test } from 'vitest';
import { entriesOf } from '../../src/client/admin/roles.ts';
import { startCluster } from '../../src/testing/index.ts';
import { run } from '../compat/support.ts';
import { owner, security } from '../core/server/support/owner.ts';

const PASSWORDS = { ODRADEK_SOURCE: 'of the primary', ODRADEK: 'of the standby' };
const ENV = Object.entries(PASSWORDS).flatMap(([prefix, password]) => [
  `${prefix}_USER=mirror`,
  `${prefix}_PASSWORD=${password}`,
]);
const ROLE = { role: 'standby', name: 'orders', queue: ['mail'] } as const;
const eventually = <Value>(read: () => Value) =>
  expect.poll(() => read(), { timeout: 60_000, interval: 300 });

test('a standby follows users and ACLs, but keeps its mirror and its operator', { timeout: 240_000 }, async ({
  onTestFinished,
}) => {
  await using source = await startCluster({ nodes: 1, config: { security } });
  await using target = await startCluster({ nodes: 1, config: { security } });
  const client = source.client(owner);
  const [primary, standby] = [client.admin(), target.client(owner).admin()];
  const args = (...rest: string[]) => [
    ...ENV,
    'bin/odradek',
    'mirror',
    ...rest,
    `--bootstrap=${target.bootstrap}`,
  ];
  const mirror = (...rest: string[]) => run('env', args(...rest));
  const running = ['run', `--from=${source.bootstrap}`, '--standby', '--topic=orders', '--topic=mail'];
  const alter = {
    permission: 'allow',
    operation: 'alter',
    resource: 'cluster',
    name: 'kafka-cluster',
  } as const;
  const reads = {
    permission: 'allow',
    principal: 'User:app',
    operation: 'read',
    resource: 'topic',
    name: 'orders',
  } as const;
  for (const [admin, password] of [
    [primary, PASSWORDS.ODRADEK_SOURCE],
    [standby, PASSWORDS.ODRADEK],
  ] as const) {
    for (const user of ['mirror', 'operator']) await admin.setPassword(user, password);
    await admin.createAcls([{ ...alter, principal: 'User:operator' }]);
  }
  await standby.createAcls(entriesOf('User:mirror', ROLE));
  await primary.createAcls(entriesOf('User:mirror', { ...ROLE, role: 'mirror-source' }));
  expect((await mirror(...running)).stderr).toContain(
    'the role "standby" of "odradek acls grant" in the source',
  );

  await primary.createAcls([...entriesOf('User:mirror', ROLE), reads]);
  await primary.setPassword('app', 'of the application');
  await primary.createTopics([
    { name: 'orders', partitions: 1 },
    { name: 'other' },
    { name: '__idempotency_keys', partitions: 1 },
  ]);
  await client.producer().send({ topic: 'orders', value: 'tea' });
  await client.queue('mail').configure({ attempts: 7 });
  await client.queue('mail').add('job', { delayMs: 3_600_000 });
  const child = spawn('env', args(...running), { stdio: 'ignore' });
  onTestFinished(() => void child.kill('SIGKILL'));
  const status = async () => (await standby.describeMirrors())[0];
  await eventually(async () => (await status())?.standby?.recoveryPointSeconds).toBeTypeOf('number');
  const names = async (admin: typeof primary) => (await admin.listTopics()).map(({ name }) => name);
  expect(await names(standby)).toEqual((await names(primary)).filter((name) => name !== 'other'));
  expect(await standby.describeConfigs({ group: 'mail' })).toEqual(
    await primary.describeConfigs({ group: 'mail' }),
  );
  expect(await mirror('verify', `--from=${source.bootstrap}`)).toMatchObject({
    status: 0,
    stdout: expect.stringContaining('equal'),
  });
  const as = (username: string, password: string) => target.client({ sasl: { username, password } }).admin();
  expect(await names(as('app', 'of the application'))).toEqual(['orders']);

  for (const user of ['app', 'operator']) {
    await primary.deleteUser(user);
    await primary.deleteAcls({ principal: `User:${user}` });
  }
  await primary.createAcls([{ ...alter, permission: 'deny', principal: 'User:operator' }]);
  await primary.deleteTopics(['orders']);
  await eventually(async () => (await status())?.deletedTopics).toHaveLength(1);
  await eventually(async () => (await status())?.notCopied).toHaveLength(3);
  const operator = as('operator', PASSWORDS.ODRADEK);
  expect((await operator.listUsers()).map(({ user }) => user)).toEqual(['mirror', 'operator']);
  expect(await operator.deleteAcls({ principal: 'User:app' })).toEqual([]);
  const { stdout } = await mirror('status');
  expect(stdout).toMatch(/Recovery point: \d+\.\d s\./);
  expect(stdout).toContain('Not copied: the removal of the user operator: it could lock User:operator out');
  expect(stdout).toContain('The source has deleted orders.');
  expect((await mirror('recover', 'orders')).stdout).toContain('as the read-only topic orders.recovered');

  child.kill('SIGTERM');
  await once(child, 'exit');
  const onSource = (command: string) =>
    run('env', [
      'ODRADEK_USER=mirror',
      `ODRADEK_PASSWORD=${PASSWORDS.ODRADEK_SOURCE}`,
      'bin/odradek',
      'mirror',
      command,
      `--bootstrap=${source.bootstrap}`,
    ]);
  expect((await onSource('status')).stdout).toContain(
    'is the standby default of this one, and holds the cut of 20',
  );
  expect((await onSource('retire')).stdout).toContain('no longer wait for the standby default');
  expect(await onSource('retire')).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('holds nothing'),
  });
});
