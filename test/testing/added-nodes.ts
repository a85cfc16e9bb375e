import { onTestFinished } from 'vitest';
import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import { ClusterNode } from '../../src/testing/cluster-node.ts';
import type { TestCluster } from '../../src/testing/index.ts';
import { holdFreePort } from '../../src/testing/node-sockets.ts';
import { openStorage } from '../../src/testing/node-storage.ts';
import { SkippedTime } from '../../src/testing/test-clock.ts';
import { PATIENCE } from '../patience.ts';

/** Starts further nodes with the config of node 1. They are killed after the test. */
export async function addNodes(cluster: TestCluster, ...ids: number[]): Promise<ClusterNode[]> {
  const { config } = cluster.node(1);
  const disks = await openStorage({});
  const start = async (nodeId: number) => {
    const [ws, kafka] = [await holdFreePort(config.host), await holdFreePort(config.host)];
    const storage = disks.of(nodeId);
    const node = new ClusterNode({
      config: {
        ...config,
        nodeId,
        dataDir: storage.dir,
        port: ws.port,
        kafka: { ...config.kafka, port: kafka.port },
      },
      ports: [ws, kafka],
      storage,
      logger: silentLogger,
      advance: new SkippedTime(),
      startTimeoutMs: PATIENCE.timeout,
    });
    onTestFinished(() => node.kill());
    await node.start();
    return node;
  };
  return Promise.all(ids.map(start));
}
