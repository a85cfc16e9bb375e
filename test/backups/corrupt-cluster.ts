import { string } from '../../src/client/index.ts';
import { acceptRecordLoss } from '../../src/core/client/admin/record-loss.ts';
import type { start } from './backed-up-cluster.ts';

type Cluster = Awaited<ReturnType<typeof start>>;

/** Makes every read go to a segment file. */
export const UNCACHED = { limits: { tailCacheBytesMax: 0, journalBytesMax: 0 } };

/** Displaces the last batch of `t` from memory. */
export async function evictTail(t: Cluster): Promise<void> {
  await t.settle(t.admin.createTopic({ name: 'other', partitions: 1 }));
  await t.write(['other'], 'key', 'other');
}

/** Returns the paths of the leader's segment files, oldest first. */
export function segmentFiles(t: Cluster, member = t.leader()): string[] {
  const topicId = t.image().topicIds.get('t') ?? '';
  return [...member.machine.disk.files().keys()]
    .filter((path) => path.includes(topicId) && path.endsWith('.log'))
    .sort();
}

/** Flips a bit in the stored value that starts with `text`. */
export function corruptValue(t: Cluster, text: string, member = t.leader()): void {
  const { disk } = member.machine;
  for (const path of segmentFiles(t, member)) {
    const position = Buffer.from(disk.peek(path) ?? []).indexOf(text);
    if (position < 0) continue;
    disk.rot(path, position);
    return;
  }
  throw new Error(`no segment contains ${text}`);
}

export const acceptLoss = (t: Cluster, validateOnly = false) =>
  t.settle(acceptRecordLoss(t.connect(), { topic: 't', partition: 0, validateOnly }));

/** Consumes committed records from `offset` until nothing arrives for two seconds, or an error stops it. */
export async function consume(t: Pick<Cluster, 'client' | 'settle'>, offset = 0) {
  const consumer = t.client.consumer({ value: string, isolationLevel: 'read_committed' });
  await t.settle(consumer.assign([{ topic: 't', partition: 0 }]));
  consumer.seek({ topic: 't', partition: 0, offset });
  const records: { offset: number; value: string | null }[] = [];
  let error: unknown;
  try {
    for (
      let polled = await t.settle(consumer.poll(2000));
      polled.length > 0;
      polled = await t.settle(consumer.poll(2000))
    )
      records.push(...polled.map(({ offset, value }) => ({ offset, value })));
  } catch (thrown) {
    error = thrown;
  }
  await t.settle(consumer.close());
  return { records, values: records.map(({ value }) => value), error };
}
