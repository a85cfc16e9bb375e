import type { PlantedBug } from '../planted-bug.ts';

export const CLIENT_BUGS: readonly PlantedBug[] = [
  {
    name: 'restart of a broker taken for a restore',
    row: 'detection of restored clusters',
    file: 'src/client/cluster/history.ts',
    replace: ' || brokerEpoch > known.offset',
    by: '',
    scenario: 'failovers',
    seedsMax: 20,
    trips: 'reports the cluster as restored',
  },
  {
    name: 'connections: a learned address changes the cluster',
    row: 'the node directory',
    file: 'src/client/cluster/node-directory.ts',
    replace: '(this.#isPinned || !(isBootstrap || isSwitch))',
    by: 'this.#isPinned',
    test: { file: 'test/client/connections.test.ts', title: 'a tunnel bypasses another cluster' },
  },
  {
    name: 'connections: a new node is not announced',
    row: 'the node directory',
    file: 'src/server/apis/node-announcements.ts',
    replace: 'if (hasAppeared)',
    by: 'if (false)',
    test: { file: 'test/client/connections.test.ts', title: 'an idle client learns of a node' },
  },
  {
    name: 'connections: no probe after a freeze',
    row: 'the node directory',
    file: 'src/transport/rpc/rpc-client.ts',
    replace: 'session.awaitsProbe()',
    by: 'false',
    test: { file: 'test/client/connections.test.ts', title: 'a process that was frozen' },
  },
  {
    name: 'connections: a read overtakes a change',
    row: 'the node directory',
    file: 'src/client/cluster/own-changes.ts',
    replace: 'if (!isRead(api)) this',
    by: 'if (false) this',
    test: { file: 'test/client/connections.test.ts', title: 'a client reads its own admin changes' },
  },
];
