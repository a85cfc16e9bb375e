/**
 * Setup for runs with authentication. All clients share one user, whose ACLs allow what the workloads need.
 * Nodes authenticate to each other with the cluster secret.
 */
import type { NodeConfigInput } from '../../src/core/server/config/config.ts';
import type { ClientMachine } from '../workloads/client-machine.ts';

export const CLIENT = { username: 'client', password: 'of every machine' };

/** A user without any ACLs. */
export const GUEST = { username: 'guest', password: 'of no use' };

const SECRET = 'known to the nodes alone';
const OWNER = { username: 'owner', password: SECRET, mechanism: 'ODRADEK-CLUSTER-SECRET' } as const;

/** Authentication without authorization. */
export const UNAUTHORIZED: NodeConfigInput['security'] = { clusterSecret: SECRET, loginRequired: true };

export const SECURITY: NodeConfigInput['security'] = {
  ...UNAUTHORIZED,
  acls: true,
  // This user does not exist, so all permissions come from ACLs.
  superUsers: ['User:nobody'],
};

/** Creates the clients' user and its ACLs, and the guest if requested. */
export async function addClient(machine: ClientMachine, hasGuest = false): Promise<void> {
  const client = machine.client(OWNER);
  const admin = client.admin({ timeoutMs: 20_000 });
  await admin.setPassword(CLIENT.username, CLIENT.password);
  if (hasGuest) await admin.setPassword(GUEST.username, GUEST.password);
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
