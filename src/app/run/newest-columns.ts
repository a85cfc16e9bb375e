/** Finds the columns that captured tables have now. Rows from before a rename still have the former name. */

import type { Odradek } from '../../client/node.ts';
import { bytes } from '../../core/client/serde.ts';
import { textOf } from '../../core/platform/text/text-encoding.ts';
import type { Position } from '../view-topology.ts';

const POLL_MS = 100;
/** The numbers of offsets to read from the end. The second is for a partition that ends with many tombstones. */
const WINDOWS = [16, 4_096];

/** Returns, for each table, the columns of the last row in each of its partitions. */
export async function readNewestColumns(
  client: Odradek,
  tables: readonly string[],
  signal: AbortSignal,
): Promise<Map<string, string[]>> {
  const admin = client.admin();
  const found = new Map<string, string[]>();
  for (const topic of tables) {
    const [{ partitions }] = await admin.describeTopics([topic]);
    const all = partitions.map(({ partition }) => ({ topic, partition }));
    const ends = await admin.listOffsets(all, 'latest', { isolationLevel: 'read_committed' });
    const rows = await Promise.all(
      ends.filter(({ offset }) => offset > 0).map((end) => lastRow(client, end, signal)),
    );
    found.set(topic, rows.flatMap(columnsOf));
  }
  return found;
}

async function lastRow(
  client: Odradek,
  { topic, partition, offset: end }: Position,
  signal: AbortSignal,
): Promise<Uint8Array | undefined> {
  const consumer = client.consumer({
    key: bytes,
    value: bytes,
    isolationLevel: 'read_committed',
    autoOffsetReset: 'earliest',
  });
  try {
    await consumer.assign([{ topic, partition }]);
    let last: Uint8Array | undefined;
    for (const window of WINDOWS) {
      consumer.seek({ topic, partition, offset: Math.max(0, end - window) });
      while (!signal.aborted && (await consumer.position({ topic, partition })) < end)
        for (const { value } of await consumer.poll(POLL_MS)) last = value ?? last;
      if (last || end <= window) break;
    }
    return last;
  } finally {
    await consumer.close();
  }
}

function columnsOf(row: Uint8Array | undefined): string[] {
  try {
    return row ? Object.keys(JSON.parse(textOf(row))) : [];
  } catch {
    // A record that is no row is left to the view's `onError`.
    return [];
  }
}
