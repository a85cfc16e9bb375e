/** Gives a task the tombstones that expired before its tables read them. */

import type { PolledRecord } from '../../core/client/task-loop.ts';
import { partitionName } from '../../core/client/topic-partition.ts';
import { countOffsets } from '../../core/protocol/recovery/offset-gaps.ts';
import { NO_HEADERS, utf8 } from '../topology/context.ts';
import type { TableInput } from '../topology/types.ts';
import type { TableScans } from './absent-keys.ts';
import { decodeMetadata } from './commit-metadata.ts';
import type { Context } from './context.ts';
import { resetAdvice, StreamsError } from './failures.ts';
import type { Input } from './input.ts';
import { compactedOffsetOf, MUST_COMPARE, TombstoneWatch, tombstoneRetentionOf } from './tombstone-watch.ts';

const REPAIR_RECORDS_MAX = 1_000;

/**
 * Starts the watch of an input that feeds tables, and queues the deletions that they have missed.
 * @throws StreamsError if a table has missed deletions that cannot be repeated
 */
export async function watchTables(
  context: Context,
  tables: readonly TableInput[],
  input: Input,
  scans: TableScans,
  signal: AbortSignal,
): Promise<void> {
  const { admin, cluster, settings, telemetry } = context;
  const { topic, partition, offset } = input;
  const nowMs = cluster.runtime.clock.wallMs();
  const [[start], [end], retentionMs] = await Promise.all([
    admin.listOffsets([input], 'earliest'),
    admin.listOffsets([input], 'latest', { isolationLevel: 'read_committed' }),
    tombstoneRetentionOf(context, topic),
  ]);
  const { tableReadAtMs: readAtMs, tombstoneRetentionMs } = decodeMetadata(input.startMetadata) ?? {};
  const watch = new TombstoneWatch(readAtMs ?? 0, tombstoneRetentionMs);
  input.watch = watch;
  watch.expect(nowMs, end.offset, retentionMs);
  if (readAtMs !== MUST_COMPARE) {
    if (offset === 0 || input.startMetadata === null || offset >= end.offset) return watch.restart(nowMs);
    if (!watch.hasExpired(nowMs)) return readAtMs === undefined ? watch.restart(nowMs) : undefined;
    if ((await compactedOffsetOf(context, input, signal)) <= offset) return watch.restart(nowMs);
  }
  telemetry.info({ topic, partition }, 'Comparing a table with its topic, whose tombstones may have expired');
  // The count precedes the comparison, so that one of the two notices a tombstone that expires in between.
  let surviving = await scans.countTombstones({ topic, partition, from: offset, to: end.offset }, signal);
  // A table keeps the rows that retention removes from its topic, and those look like deleted ones.
  const hasRetention = countOffsets(start.gaps, 0, start.offset) > 0;
  // A mere restart can repeat a comparison, and more rows may have aged out by then.
  const isTimeKnown = readAtMs === MUST_COMPARE ? !hasRetention : readAtMs !== undefined;
  const isCertain = isTimeKnown && retentionMs !== undefined;
  const repairable = tables.filter(({ hasTextKeys }) => hasTextKeys && !hasRetention);
  for (const table of tables.filter((each) => !repairable.includes(each))) {
    const absent = await scans.absentKeys(table, partition, signal).next();
    if (absent.done) continue;
    const problem = `has at least ${absent.value.size} rows that ${topic} no longer has, and it ${isCertain ? 'has not' : 'may not have'} read ${partitionName(input)} within delete.retention.ms`;
    reportLoss(context, table, problem, isCertain && (settings.views || !hasRetention));
    // Another comparison could only repeat this warning.
    if (repairable.length === 0) surviving = 0;
  }
  watch.awaitTombstones(surviving, end.offset);

  async function* repairs(): AsyncGenerator<PolledRecord[]> {
    for (const table of repairable)
      for await (const absent of scans.absentKeys(table, partition, signal)) {
        telemetry.warn(
          { topic, partition, rows: absent.size },
          'A table has not read its topic within delete.retention.ms, and now deletes the rows that the topic no longer has',
        );
        yield* drainAsTombstones(absent, input);
      }
    watch.restart(cluster.runtime.clock.wallMs());
  }
  await input.repair(repairs());
}

function* drainAsTombstones(
  absent: Map<string, number>,
  { topic, partition, offset }: Input,
): Generator<PolledRecord[]> {
  const tombstone = { topic, partition, offset, value: null, headers: NO_HEADERS };
  const batch: PolledRecord[] = [];
  for (const [key, timestamp] of absent) {
    absent.delete(key);
    // The time of the deletion is unknown. That of the row does not move any watermark.
    batch.push({ ...tombstone, key: utf8(key), timestamp } as PolledRecord);
    if (batch.length === REPAIR_RECORDS_MAX || absent.size === 0) yield batch.splice(0);
  }
}

/** @throws StreamsError if `isFatal`, unless the application accepts the loss */
export function reportLoss(
  { settings, telemetry }: Context,
  { name }: TableInput,
  problem: string,
  isFatal: boolean,
): void {
  if (isFatal && !settings.acceptChanges.includes(name))
    throw new StreamsError(
      'STATE_LOST',
      `the table "${name}" ${problem}. To rebuild it from the records that remain, ${resetAdvice(settings.applicationId)}. ` +
        `To keep its rows, start once with acceptChanges: ["${name}"]`,
    );
  telemetry.warn(
    { store: name, reason: `it ${problem}` },
    'A table may keep rows that were changed or deleted',
  );
}
