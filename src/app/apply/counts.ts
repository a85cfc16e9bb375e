/** Counts the records and jobs that the steps of a plan delete or copy. */

import type { Admin, Odradek } from '../../client/node.ts';
import { ignoreFailure } from '../../core/client/admin/calls.ts';
import { inParallel } from './execute.ts';
import type { Affected, Count, Observed, Step } from './types.ts';

/** A topic that is offline must still be deletable, so a count that takes longer stays unknown. */
const COUNT_TIMEOUT_MS = 15_000;

/** Returns the steps with their `counts`. */
export async function withCounts(
  client: Odradek,
  steps: readonly Step[],
  { topics }: Observed,
  signal: AbortSignal | undefined,
): Promise<Step[]> {
  const admin = client.admin({ signal, timeoutMs: COUNT_TIMEOUT_MS });
  const nowMs = client.internalCluster().runtime.clock.wallMs();
  const counted = [...steps];
  await inParallel([...steps.entries()], async ([at, step]) => {
    if (!('part' in step)) return;
    const { kind, name } = step.part;
    const counts: Count[] = [];
    if (step.type === 'delete' && kind === 'queue' && topics.has(name))
      counts.push(...(await jobsOf(admin, name)));
    for (const affected of step.affects ?? []) {
      const partitions = topics.get(affected.topic)?.partitions ?? 0;
      const count = await recordsOf(admin, affected, partitions, nowMs).catch(ignoreFailure);
      counts.push({ of: `records of ${affected.topic}`, count: count ?? null, isExact: false });
    }
    if (counts.length > 0) counted[at] = { ...step, counts };
  });
  return counted;
}

async function jobsOf(admin: Admin, queue: string): Promise<Count[]> {
  const jobs = await admin.describeQueue(queue).catch(ignoreFailure);
  if (!jobs || jobs.uncounted.length > 0) return [{ of: 'jobs', count: null, isExact: false }];
  const unfinished = jobs.waiting + jobs.running + jobs.retrying + jobs.delayed + jobs.waitingChildren;
  return [
    { of: 'unfinished jobs', count: unfinished, isExact: true },
    { of: 'dead letters', count: jobs.dead, isExact: true },
    { of: 'statuses of completed jobs', count: jobs.completed, isExact: true },
  ];
}

/** Offsets give an upper bound, because they also count compacted records and the markers of transactions. */
async function recordsOf(
  admin: Admin,
  { topic, olderThanMs }: Affected,
  partitionCount: number,
  nowMs: number,
): Promise<number> {
  const partitions = Array.from({ length: partitionCount }, (_, partition) => ({ topic, partition }));
  const [first, last, kept] = await Promise.all([
    admin.listOffsets(partitions, 'earliest'),
    admin.listOffsets(partitions, 'latest'),
    olderThanMs === undefined
      ? []
      : admin.listOffsets(partitions, { timestamp: Math.max(0, nowMs - olderThanMs) }),
  ]);
  const ends = last.map(({ offset }, at) => (kept[at]?.offset >= 0 ? kept[at].offset : offset));
  return ends.reduce((sum, end, at) => sum + Math.max(0, end - first[at].offset), 0);
}
