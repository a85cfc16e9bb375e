/** How roles are stored, replaced and copied, and the roles that copy a cluster. */

import { expect, test } from 'vitest';
import { createBackup } from '../../../../src/backups/runner/create.ts';
import { planRestore, runRestore } from '../../../../src/backups/runner/restore/restore.ts';
import { listAccess, revokeRole } from '../../../../src/client/admin/role-changes.ts';
import { entriesOf, grantIn, recordOf } from '../../../../src/client/admin/roles.ts';
import { withRoles } from '../../../core/security/roles/support.ts';
import { MemoryObjectStore } from '../../../core/storage/object-store/memory-store.ts';

const web = { role: 'adder', name: 'mail' } as const;
const inbox = { role: 'end-users', name: 'inbox' } as const;

const rolesOf = async ({ root }: Awaited<ReturnType<typeof withRoles>>) =>
  (await listAccess(root.internalCluster())).entries.flatMap((entry) => grantIn(entry) ?? []);

test.each([23, 24])('a second grant replaces the first at feature level %i', async (catalogueVersion) => {
  const site = await withRoles({ ada: { ...inbox, writable: true } }, { config: { catalogueVersion } });
  expect(await site.grant('ada', inbox)).toMatchObject([{ operation: 'write' }, { operation: 'write' }]);
  expect(await site.grant('ada', inbox)).toEqual([]);
  expect(await rolesOf(site)).toEqual([inbox]);
  expect(new Set(await site.admin.listAcls({ permission: 'allow' }))).toEqual(
    new Set(entriesOf('User:ada', inbox)),
  );
  expect(await site.admin.listAcls({ permission: 'deny' })).toHaveLength(catalogueVersion === 23 ? 1 : 0);
  if (catalogueVersion === 23)
    await expect(site.grant('web', web)).rejects.toThrow('requires feature level 24');
  await revokeRole(site.root.internalCluster(), 'User:ada', inbox);
  expect((await listAccess(site.root.internalCluster())).entries).toEqual([]);
});

test('a grant that fails changes nothing', async () => {
  const site = await withRoles({ ada: inbox });
  const before = await listAccess(site.root.internalCluster());
  await expect(site.grant('ada', { ...inbox, keys: ['ok/{sub}', '{a}{b}'] })).rejects.toMatchObject({
    code: 'INVALID_REQUEST',
  });
  expect(await listAccess(site.root.internalCluster())).toEqual(before);
});

test("the requests of an earlier CLI grant and revoke a role, and so does removing all of a principal's entries", async () => {
  const site = await withRoles({ web });
  await site.admin.createAcls([recordOf('User:ada', inbox)]);
  await site.admin.deleteAcls({ principal: 'User:web' });
  expect(await rolesOf(site)).toEqual([inbox]);
  await site.admin.deleteAcls({ keys: '', ...recordOf('User:ada', inbox) });
  expect(await rolesOf(site)).toEqual([]);
});

test('the role backup takes a backup, from which all roles but that of a feeder are restored', async () => {
  const backup = { role: 'backup', name: '*' } as const;
  const source = await withRoles({ web, backup, feeder: { role: 'standby-target', name: 'default' } });
  await source.as('web').queue('mail').add(1, { jobId: 'a' });
  const store = new MemoryObjectStore();
  await createBackup({ cluster: source.as('backup').internalCluster(), store });
  await expect(source.as('backup').admin().setPassword('web', 'taken over')).rejects.toMatchObject({
    code: 'CLUSTER_AUTHORIZATION_FAILED',
  });
  const target = await withRoles({});
  const link = target.root.internalCluster();
  await runRestore(link, await planRestore(link, store, {}));
  expect(await rolesOf(target)).toEqual([web, backup]);
  expect(await target.as('web').queue('mail').add(1, { jobId: 'a' })).toMatchObject({ duplicate: true });
});

test('with the edition, a removed user loses its roles', async () => {
  const site = await withRoles({ web }, { edition: 2027 });
  await site.admin.deleteUser('web');
  expect((await listAccess(site.root.internalCluster())).entries).toEqual([]);
});
