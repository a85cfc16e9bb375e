/** A tiered topic with one partition in a simulated cluster. The value of each record starts with its number. */

import '../../../../src/client/admin/operations.ts';
import { expect } from 'vitest';
import { string } from '../../../../src/client/index.ts';
import type { MetadataImage } from '../../../../src/core/cluster/metadata/image.ts';
import { remoteLogIn } from '../../../../src/core/cluster/metadata/sections/remote-logs.ts';
import { splitBatches } from '../../../../src/core/protocol/records/record-batch.ts';
import { decodeRecords } from '../../../../src/core/protocol/records/record-decoder.ts';
import type { NodeConfigInput } from '../../../../src/core/server/config/config.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { simulated } from '../../client/support/simulated.ts';

export const range = (from: number, to: number): number[] =>
  Array.from({ length: to - from }, (_, i) => from + i);

export async function tieredTopic(
  nodes: 1 | 3,
  configs: Record<string, string> = {},
  limits: NodeConfigInput['limits'] = {},
) {
  const sim = await simulated(nodes, 1, {
    tieredStorage: { url: 's3://tier' },
    limits: { retentionCheckMs: 200, tieredUploadIntervalMs: 1000, ...limits },
  });
  const { cluster, run, world } = sim;
  const { client, machine } = sim.program('app');
  const admin = client.admin();
  const defaults = { 'remote.storage.enable': 'true', 'segment.bytes': '1024', 'local.retention.bytes': '0' };
  const topicId = await run(
    admin.createTopic({
      name: 't',
      partitions: 1,
      replicationFactor: nodes,
      configs: { ...defaults, ...configs },
    }),
  );
  const image = () =>
    cluster.nodes
      .flatMap(({ node }) => node?.store.image ?? [])
      .sort((a, b) => b.index - a.index)[0] as MetadataImage;
  const leader = () => cluster.member(image().partition(topicId, 0)?.leader ?? -1);
  const log = () => leader().node?.logs.get(topicId, 0) as PartitionLog;
  const remote = () => remoteLogIn(image(), topicId, 0);
  const until = async (isMet: () => boolean) =>
    expect(await world.runUntil(isMet, 60_000), `${isMet}`).toBe(true);
  const producer = client.producer({ value: string });
  let count = 0;

  return {
    ...sim,
    store: cluster.objectStore,
    client,
    admin,
    topicId,
    image,
    leader,
    log,
    remote,
    until,
    alter: (changes: Record<string, string>) => run(admin.alterConfigs({ topic: 't' }, changes)),
    deleteBefore: (offset: number) => run(admin.deleteRecords([{ topic: 't', partition: 0, offset }])),
    /** Returns the names of the segments and manifests in the store. */
    objects: () => [...cluster.objectStore.objects.keys()].filter((name) => !name.endsWith('.store')),
    /** Waits until all records are in the store and no longer on the leader's disk. */
    untilTiered: () => until(() => remote().endOffset >= count && log().localLogStartOffset >= count),
    /** Produces batches of two records. By default, each batch fills a segment. */
    async write(batches: number, { valueBytes = 470, aheadMs = 0 } = {}) {
      for (let i = 0; i < batches; i++) {
        const timestamp = Math.floor(machine.platform.clock.wallMs()) + aheadMs;
        const record = () => ({ topic: 't', timestamp, value: String(count++).padEnd(valueBytes) });
        await run(producer.sendMany([record(), record()]));
      }
    },
    /** Returns the numbers of all records that the leader can read. */
    async read() {
      const numbers: number[] = [];
      for (let from = log().logStartOffset; from < log().highWatermark;) {
        const { records, nextOffset } = await run(
          Promise.resolve(log().read(from, 1e6, log().highWatermark)),
        );
        for (const batch of records.flatMap((each) => splitBatches(each)))
          for (const { offset, value } of decodeRecords(batch))
            if (offset >= from) numbers.push(Number(Buffer.from(value ?? [])));
        from = nextOffset;
      }
      return numbers;
    },
  };
}
