import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { LocalCluster } from '../../src/cli/cluster/local-cluster.ts';
import { Odradek } from '../../src/client/node.ts';
import { nodeName } from './nemesis/links.ts';
import { RealCluster } from './nemesis/real-cluster.ts';

/**
 * `kill` sends SIGKILL, `stop` sends SIGSTOP, and `cut` silently partitions the node from all peers and
 * clients.
 */
export type Strike = 'kill' | 'stop' | 'cut';

/** A running cluster with a client, and methods to fail and recover its nodes. */
export interface Scene {
  readonly client: Odradek;
  strike(id: number): Promise<void>;
  /** Undoes the fault. The node may need a moment longer to become ready. */
  recover(id: number): Promise<void>;
  end(): Promise<void>;
}

export function openScene(strike: Strike, dir: string, nodes: number): Promise<Scene> {
  return strike === 'cut' ? openCuttable(dir, nodes) : openDirect(strike, dir, nodes);
}

/** Starts a cluster without proxies. */
async function openDirect(strike: 'kill' | 'stop', dir: string, nodes: number): Promise<Scene> {
  const cluster = LocalCluster.create(dir, { nodes, basePort: await freeBasePort(nodes) });
  const end = async () => {
    await Promise.all(cluster.nodes.map((node) => node.end('kill')));
  };
  try {
    await cluster.up();
  } catch (error) {
    await end();
    throw error;
  }
  const signal = (id: number, name: 'SIGSTOP' | 'SIGCONT') => cluster.node(id).signal(name);
  return {
    client: new Odradek({ bootstrap: cluster.bootstrap }),
    strike: async (id) => {
      if (strike === 'kill') await cluster.node(id).end('kill');
      else signal(id, 'SIGSTOP');
    },
    recover: async (id) => {
      if (strike === 'kill') await cluster.start(id);
      else signal(id, 'SIGCONT');
    },
    end,
  };
}

/** Starts a cluster with a proxy on every link, so that nodes can be isolated. */
async function openCuttable(dir: string, nodes: number): Promise<Scene> {
  const cluster = await RealCluster.start({ dir, nodes });
  return {
    client: await cluster.client('writer'),
    strike: async (id) => cluster.links.isolate(nodeName(id)),
    recover: async () => cluster.links.heal(),
    end: () => cluster.end(),
  };
}
