/**
 * Runs in which clients log in. All of them are one user, who may do by the access control list what workloads do, and
 * nodes prove to each other that they are nodes.
 */
import type { NodeConfigInput } from '../../src/server/config.ts';
import type { ClientMachine } from '../workloads/client-machine.ts';

export const CLIENT = { username: 'client', password: 'of every machine' };

const SECRET = 'known to the nodes alone';
const OWNER = { username: 'owner', password: SECRET, mechanism: 'ODRADEK-CLUSTER-SECRET' } as const;

export const SECURITY: NodeConfigInput['security'] = {
  clusterSecret: SECRET,
  loginRequired: true,
  acls: true,
  // Nobody has this name, so every right comes from the list.
  superUsers: ['User:nobody'],
};

/** Adds the user, with the rights that workloads need. */
export async function addClient(machine: ClientMachine): Promise<void> {
  const client = machine.client(OWNER);
  const admin = client.admin({ timeoutMs: 20_000 });
  await admin.setPassword(CLIENT.username, CLIENT.password);
  const entry = { permission: 'allow', principal: `User:${CLIENT.username}`, operation: 'all' } as const;
  await admin.createAcls([
    ...(['topic', 'group', 'transactionalId'] as const).map((resource) => ({
      ...entry,
      resource,
      name: '*',
    })),
    { ...entry, resource: 'cluster', name: 'kafka-cluster' },
  ]);
  await client.close();
}
