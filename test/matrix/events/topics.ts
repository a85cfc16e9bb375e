/** An operator changes the feature's topics. */
import { expect } from 'vitest';
import type { Event } from '../feature.ts';

/** Every input gains partitions, so that keys move. */
export const newPartitions: Event = async (cell) => {
  await cell.deploy(await cell.startCluster());
  const { app, feature, operator } = cell;
  if (app.afterNewPartitions) await cell.stopReaders();
  await cell.underLoad(async () => {
    await app.beforeNewPartitions?.(operator);
    for (const { name, partitions } of await operator.admin.describeTopics(feature.inputs))
      await operator.admin.createPartitions(name, partitions.length + 2);
  });
  if (app.afterNewPartitions) {
    await app.afterNewPartitions(operator);
    await cell.startReaders();
  }
  await cell.write();
  // The running writer may not have noticed the new partitions yet.
  await cell.stopWriter();
  await cell.write();
};

/** Every partition moves to another node. It has only one replica, so no state can stay behind. */
export const movedReplicas: Event = async (cell) => {
  const topicDefaults = { replicationFactor: 1, minInsyncReplicas: 1 };
  await cell.deploy(await cell.startCluster({ nodes: 3, config: { topicDefaults } }));
  const { admin } = cell.operator;
  const names = (await admin.listTopics())
    .map(({ name }) => name)
    .filter((name) => name !== '__consumer_offsets');
  const moves = (await admin.describeTopics(names)).flatMap(({ name: topic, partitions }) =>
    partitions.map(({ partition, replicas }) => ({
      topic,
      partition,
      replicas: replicas.map((id) => (id % 3) + 1),
    })),
  );
  await cell.underLoad(async () => {
    for (const { error } of await admin.alterPartitionReassignments(moves)) if (error) throw error;
    await expect.poll(() => admin.listPartitionReassignments()).toEqual([]);
  });
  await cell.write();
};

/** The feature is deleted with unread items, and created again. Its writer keeps running, and nothing old may return. */
export const recreation: Event = async (cell) => {
  await cell.deploy(await cell.startCluster());
  await cell.stopReaders();
  await cell.write();
  await cell.app.remove(cell.operator);
  cell.ledger.deleteAll();
  await cell.app.setUp?.(cell.operator);
  await cell.startReaders();
  await cell.write();
  await cell.write();
};

const CODECS = ['gzip', 'snappy', 'lz4', 'zstd', 'uncompressed', 'producer'];

/** Every topic, including the feature's internal ones, changes its `compression.type` to each value in turn. */
export const changedCompression: Event = async (cell) => {
  await cell.deploy(await cell.startCluster());
  const { admin } = cell.operator;
  for (const codec of CODECS)
    await cell.underLoad(async () => {
      for (const { name } of await admin.listTopics())
        if (name !== '__consumer_offsets') await admin.alterConfigs(name, { 'compression.type': codec });
    });
  await cell.app.afterDrift?.(cell.operator);
  await cell.write();
};
