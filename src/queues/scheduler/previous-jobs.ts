/** Decides whether the job of a schedule's previous tick is unfinished, for schedules that skip ticks. */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import { ERROR_CODE } from '../../core/protocol/errors/errors.ts';
import { continuedEnd } from '../../core/protocol/recovery/lineage.ts';
import { sharePartitionOf } from '../metadata/sections/share-state.ts';
import { isFinished } from '../metadata/share-ranges.ts';
import type { JobPosition } from './delay-index.ts';
import type { DelayRecord } from './delay-record.ts';
import { isWritable } from './routing.ts';
import type { WriterHost } from './transactional-writer.ts';

const EARLIEST = -2;
const LATEST = -1;
const READ_UNCOMMITTED = 0;

/** Returns the records whose tick must be skipped. A job counts as unfinished while that cannot be ruled out. */
export async function withUnfinishedJobs(
  host: WriterHost,
  targets: readonly string[],
  records: Iterable<DelayRecord>,
): Promise<Set<DelayRecord>> {
  const image = host.image();
  const busy = new Set<DelayRecord>();
  const bounds = new Map<string, Promise<Bounds>>();
  const check = async (record: DelayRecord, job: JobPosition) => {
    const { partition, offset } = job;
    const topic = image.topics.get(job.topicId) ?? successorOf(image, targets, job);
    if (topic?.config.queueGroup === undefined) return;
    const state = sharePartitionOf(image, topic.config.queueGroup, topic.id, partition);
    if (state && isFinished(state, offset)) return;
    // A job that was deleted or truncated away is never finished, and would stop its schedule.
    const key = `${topic.id} ${partition}`;
    if (!bounds.has(key)) bounds.set(key, boundsOf(host, topic, partition));
    const [start, end] = await (bounds.get(key) as Promise<Bounds>);
    if (offset >= start && offset < end) busy.add(record);
  };
  await Promise.all(
    Array.from(records, (record) =>
      record.skips && record.previous ? check(record, record.previous) : undefined,
    ),
  );
  return busy;
}

/** Returns the restored or promoted target that has the job. */
function successorOf(
  image: MetadataImage,
  targets: readonly string[],
  { topicId, partition, offset }: JobPosition,
): TopicImage | undefined {
  return targets
    .map((name) => image.topicByName(name))
    .find((topic) => {
      const origins = (topic && image.topicOrigins.get(topic.id)?.origins) ?? [];
      return offset < (continuedEnd(origins, topicId, partition) ?? 0);
    });
}

type Bounds = readonly [start: number, end: number];

async function boundsOf({ leaders }: WriterHost, topic: TopicImage, partition: number): Promise<Bounds> {
  const lookUp = async (which: number, unknown: number) => {
    if (!isWritable(topic, partition)) return unknown;
    const listed = await leaders
      .listOffset(topic.id, partition, which, READ_UNCOMMITTED)
      .catch(() => undefined);
    return listed?.errorCode === ERROR_CODE.NONE ? listed.offset : unknown;
  };
  return Promise.all([lookUp(EARLIEST, 0), lookUp(LATEST, Number.POSITIVE_INFINITY)]);
}
