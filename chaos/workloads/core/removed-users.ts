import { setPassword } from '../../../src/core/client/admin/users.ts';
import { nodeDigests } from '../../../src/core/platform/crypto/digests.ts';
import { ListGroups } from '../../../src/core/protocol/messages/list-groups.ts';
import { ScramClient } from '../../../src/core/security/scram-client.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import { saslAuthenticator } from '../../../src/core/transport/rpc/sasl-client.ts';
import { ActionLoop } from '../action-loop.ts';
import type { WorkloadKind } from '../workload.ts';
import { Intrusion } from './intruder.ts';

const DEADLINE_MS = 5000;

/** Connects a user to every node, removes it and reuses its name. No node may serve the old password after the deadline. */
export const removedUsers: WorkloadKind = {
  name: 'removedUsers',
  pausesMs: [200],
  start(context) {
    const machine = context.machine('leaver');
    const { network: dialer, clock, timers, random } = machine.machine.platform;
    const operator = machine.client();
    const admin = operator.admin({ timeoutMs: 5000 });
    // Only the controller lists groups, but any node that responds has accepted the session.
    const isServed = (client: RpcClient) =>
      client.call(ListGroups, { statesFilter: [], typesFilter: [] }).then(
        () => true,
        ({ code }) => code === 'NOT_COORDINATOR',
      );
    let count = 0;
    const loop = new ActionLoop(context, machine, async () => {
      const user = { username: `leaver${count++}`, password: 'old' };
      // One attempt only: a request that has timed out could arrive after the removal, and create the user again.
      const isCreated = await setPassword(operator.internalCluster(), user.username, user.password, {
        number: count,
      }).then(
        () => true,
        () => false,
      );
      if (!isCreated) return;
      await machine.sleep(300);
      const scram = new ScramClient(user, nodeDigests, random);
      const login = saslAuthenticator({ mechanism: 'SCRAM-SHA-256', messages: () => scram.messages() });
      const clients = context.cluster.bootstrap.map(
        (url) =>
          new RpcClient({ dialer, clock, timers, url, requestTimeoutMs: 1000, clientId: 'leaver', login }),
      );
      try {
        await Promise.all(clients.map(isServed));
        await machine.sleep(3000 + context.random.exponential(1000));
        await admin.deleteUser(user.username);
        await Promise.all([machine.sleep(DEADLINE_MS), admin.setPassword(user.username, 'new')]);
        const at = (await Promise.all(clients.map(isServed))).indexOf(true);
        if (at >= 0) throw new Intrusion(`a removed user was served by ${context.cluster.bootstrap[at]}`);
      } finally {
        for (const client of clients) client.close();
      }
    });
    return { stop: () => loop.stop(), waitingFor: () => (loop.isBusy ? ['the removal of a user'] : []) };
  },
};
