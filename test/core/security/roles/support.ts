/** Starts a cluster with ACLs, whose users have exactly their roles. */

import { onTestFinished } from 'vitest';
import { grantRole } from '../../../../src/client/admin/role-changes.ts';
import type { Grant } from '../../../../src/client/admin/roles.ts';
import { startCluster } from '../../../../src/testing/index.ts';
import { bullMqOn } from '../../../integrations/bullmq/support.ts';

export const PASSWORD = 'a password';
const security = { acls: true, superUsers: ['User:ANONYMOUS'], clusterSecret: 's'.repeat(32) };

export async function withRoles(
  grants: Readonly<Record<string, Grant>>,
  options: Parameters<typeof startCluster>[0] = {},
) {
  const cluster = await startCluster({ nodes: 1, ...options, config: { security, ...options.config } });
  onTestFinished(() => cluster.stop());
  const root = cluster.client();
  const admin = root.admin();
  const grant = (user: string, role: Grant) => grantRole(root.internalCluster(), `User:${user}`, role);
  for (const [user, role] of Object.entries(grants)) {
    await admin.setPassword(user, PASSWORD);
    await grant(user, role);
  }
  const login = (username?: string) => (username ? { sasl: { username, password: PASSWORD } } : {});
  return {
    cluster,
    root,
    admin,
    grant,
    as: (user: string) => cluster.client(login(user)),
    bull: (user?: string) => bullMqOn(() => ({ bootstrap: cluster.bootstrap, ...login(user) })),
    /** Returns the status of a GET, or of a POST if there is a body. */
    async http(user: string, path: string, body?: unknown) {
      const response = await fetch(`${cluster.bootstrap.split(',')[0]?.replace('ws', 'http')}${path}`, {
        headers: {
          authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}`,
          'content-type': 'application/json',
        },
        ...(body !== undefined && { method: 'POST', body: JSON.stringify(body) }),
      });
      await response.body?.cancel();
      return response.status;
    },
  };
}
