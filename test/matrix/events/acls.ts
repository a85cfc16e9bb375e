/** The application's users have exactly the entries of their roles. */
import { entriesOf } from '../../../src/client/admin/roles.ts';
import { type Event, usersOf } from '../feature.ts';
import { PASSWORD } from '../site.ts';

export const SECURITY = { acls: true, superUsers: ['User:ANONYMOUS'], clusterSecret: 's'.repeat(32) };

export const acls: Event = async (cell) => {
  const cluster = await cell.startCluster({ config: { security: SECURITY } });
  const { grants } = cell.feature;
  const admin = cluster.client().admin();
  for (const user of usersOf(cell.feature)) await admin.setPassword(user, PASSWORD);
  await admin.createAcls(grants.flatMap((grant) => entriesOf(`User:${grant.user}`, grant)));
  await cell.deploy({ bootstrap: cluster.bootstrap, hasUsers: true });
  // A second start finds topics and state, and may need other permissions than the first.
  await cell.close();
  await cell.write();
  await cell.startReaders();
  await cell.write();
};
