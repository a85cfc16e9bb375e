/** An empty cluster of one node, into which a backup is restored. */

import { type OdradekClient, string } from '../../../src/client/index.ts';
import { nodeConfig } from '../../../src/core/server/config/config-check.ts';
import { OdradekNode } from '../../../src/node/odradek-node.ts';
import type { TextRecord } from '../../checker/backup-contents.ts';
import type { SimWorld } from '../../sim/world.ts';
import { ClientMachine } from '../client-machine.ts';

/** Starts the node, and returns a machine for its clients. */
export async function startNewCluster(world: SimWorld, host: string): Promise<ClientMachine> {
  const config = nodeConfig({ nodeId: 1, dataDir: 'data', host, port: 7001, voters: [`1@${host}:7001`] });
  const node = await OdradekNode.open(config, world.node(host).platform);
  await node.start();
  const machine = new ClientMachine(world, `${host}-client`, [`ws://${host}:7001`]);
  while (node.waitingFor !== undefined) await machine.sleep(100);
  return machine;
}

/** Reads the committed records of a partition. */
export async function readPartition(
  client: OdradekClient,
  topic: string,
  partition: number,
): Promise<TextRecord[]> {
  const consumer = client.consumer({
    key: string,
    value: string,
    autoOffsetReset: 'earliest',
    isolationLevel: 'read_committed',
  });
  await consumer.assign([{ topic, partition }]);
  const records: TextRecord[] = [];
  for (let polled = await consumer.poll(200); polled.length > 0; polled = await consumer.poll(200))
    records.push(...polled);
  await consumer.close();
  return records;
}
