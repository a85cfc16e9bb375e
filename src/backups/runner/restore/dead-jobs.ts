/**
 * Finds the jobs that were dead letters at the point in time. A rewound share group would deliver them again, and each
 * would get a second dead letter.
 */

import { addTo } from '../../../core/client/grouping.ts';
import { readUtf8 } from '../../../core/protocol/bytes/utf8.ts';
import { ATTRIBUTE, readBatchHeader, splitBatches } from '../../../core/protocol/records/record-batch.ts';
import { iterateRecords, type RecordData } from '../../../core/protocol/records/record-decoder.ts';
import { DEAD_LETTER_HEADER } from '../../../core/protocol/topics/dead-letter-headers.ts';
import { shareConfigOf } from '../../../queues/metadata/share-config.ts';
import { advance, finishedRange, isFinished, lagOf } from '../../../queues/metadata/share-ranges.ts';
import { ATTEMPTS_HEADER } from '../../../queues/protocol/delay-headers.ts';
import { TransactionRanges } from './batch-rewriter.ts';
import type { GroupPlan, Position } from './group-plan.ts';
import type { History } from './history.ts';
import { readBackupRange } from './partition-reader.ts';
import type { PartitionPlan, SurveyContext } from './survey.ts';
import { listOf, type TopicPlan } from './topic-plan.ts';

/** The record that a dead letter names. The timestamp tells it from that of a deleted topic with the same offset. */
interface DeadJob {
  readonly offset: number;
  readonly timestamp: number;
}

/** Returns the plans of rewound groups, in which the jobs of the restored dead letters are finished. */
export async function finishDeadJobs(
  context: SurveyContext,
  history: History,
  topics: ReadonlyMap<string, TopicPlan>,
  plans: readonly GroupPlan[],
): Promise<{ groups: GroupPlan[]; warnings: string[] }> {
  const groups: GroupPlan[] = [];
  const doubtful: string[] = [];
  for (const plan of plans) {
    const { groupId, isShare } = plan;
    const name = isShare ? shareConfigOf(history.backup.image, groupId).deadLetters?.topic : undefined;
    const { jobs, unknown } = await readDeadJobs(context, topics.get(name ?? ''), groupId);
    if (unknown > 0) doubtful.push(`${groupId} (up to ${unknown})`);
    const positions: Position[] = [];
    let finished = 0;
    for (const position of plan.positions) {
      const log = topics.get(position.topic)?.partitions[position.partition];
      const dead = jobs.get(`${position.topic}-${position.partition}`);
      const result = log && dead ? await finish(context, position, log, dead) : { position, count: 0 };
      positions.push(result.position);
      finished += result.count;
    }
    const [pending, repeated] = [plan.pending - finished, Math.max(0, plan.repeated - finished)];
    groups.push({ ...plan, positions, pending, repeated });
  }
  const warning = `Jobs whose dead letters are restored may be delivered again and get a second dead letter: ${listOf(doubtful)}. These jobs had a long backoff, or their dead letters omit the record`;
  return { groups, warnings: doubtful.length > 0 ? [warning] : [] };
}

/** Returns the jobs by partition, and the number of recent dead letters that may not name every record of their job. */
async function readDeadJobs(
  context: SurveyContext,
  topic: TopicPlan | undefined,
  groupId: string,
): Promise<{ jobs: Map<string, DeadJob[]>; unknown: number }> {
  const jobs = new Map<string, DeadJob[]>();
  let unknown = 0;
  for (const log of topic?.partitions ?? []) {
    const [earlier, later] = log.ranges;
    await forEachRestored(context, log, 0, log.selection.endOffset, ({ offset, headers }) => {
      const text = (name: string) => {
        const value = headers.findLast(({ key }) => key === name)?.value;
        return value ? readUtf8(value) : undefined;
      };
      if (text(DEAD_LETTER_HEADER.group) !== groupId) return;
      const timestamp = text(DEAD_LETTER_HEADER.timestamp);
      const isRecent = !earlier || !later || offset >= earlier.endOffset;
      if (isRecent && (text(DEAD_LETTER_HEADER.omitted) || text(ATTEMPTS_HEADER))) unknown++;
      if (timestamp === undefined) return;
      const job = { offset: Number(text(DEAD_LETTER_HEADER.offset)), timestamp: Number(timestamp) };
      addTo(jobs, `${text(DEAD_LETTER_HEADER.topic)}-${text(DEAD_LETTER_HEADER.partition)}`, job);
    });
  }
  return { jobs, unknown };
}

/** Finishes those of the jobs that the log has, and counts them. */
async function finish(
  context: SurveyContext,
  position: Position,
  log: PartitionPlan,
  jobs: readonly DeadJob[],
): Promise<{ position: Position; count: number }> {
  const before = { startOffset: position.offset, ranges: position.ranges };
  const open = jobs
    .filter(({ offset }) => offset >= 0 && !isFinished(before, offset))
    .sort((a, b) => a.offset - b.offset);
  const [first, last] = [open[0], open.at(-1)];
  if (!first || !last || position.offset < 0) return { position, count: 0 };
  const named = new Set(open.map(({ offset, timestamp }) => `${offset} ${timestamp}`));
  const found: number[] = [];
  await forEachRestored(context, log, first.offset, last.offset + 1, ({ offset, timestamp }) => {
    if (named.has(`${offset} ${timestamp}`)) found.push(offset);
  });
  const changes = found.map((offset) => finishedRange({ firstOffset: offset, lastOffset: offset }));
  const after = advance(before, { startOffset: position.offset, ranges: changes });
  const { startOffset, endOffset } = log.selection;
  return {
    position: { ...position, offset: after.startOffset, ranges: after.ranges },
    count: lagOf(before, startOffset, endOffset) - lagOf(after, startOffset, endOffset),
  };
}

/** Visits the committed records that are restored between two offsets, in order and once each. */
async function forEachRestored(
  { target, store }: SurveyContext,
  { ranges, selection }: PartitionPlan,
  from: number,
  to: number,
  visit: (record: RecordData) => void,
): Promise<void> {
  const omitted = new TransactionRanges(selection.omitted);
  let nextOffset = Math.max(from, selection.startOffset);
  for (const range of ranges)
    await target.retry(async (_, progressed) => {
      const endOffset = Math.min(range.endOffset, selection.endOffset, to);
      const rest = { ...range, baseOffset: Math.max(range.baseOffset, nextOffset), endOffset };
      if (rest.baseOffset >= endOffset) return;
      // The survey has reported the gaps.
      const options = { store, signal: target.newSignal(), onGap: () => {} };
      for await (const { batches, aborted } of readBackupRange(rest, options)) {
        target.checkRunning();
        for (const batch of splitBatches(batches)) {
          const header = readBatchHeader(batch);
          const isTransactional = (header.attributes & ATTRIBUTE.transactional) !== 0;
          if ((header.attributes & ATTRIBUTE.control) !== 0) continue;
          if (isTransactional && (aborted.has(header) || omitted.has(header))) continue;
          const end = isTransactional ? endOffset : Math.min(endOffset, selection.plainEndOffset);
          for (const record of iterateRecords(batch)) {
            if (record.offset < nextOffset || record.offset >= end) continue;
            visit(record);
            nextOffset = record.offset + 1;
          }
        }
        progressed();
      }
    });
}
