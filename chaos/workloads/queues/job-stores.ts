/**
 * Runs beside a workload of jobs, on nodes with so little memory for jobs that nearly every step reads pages and
 * writes a checkpoint. It corrupts and deletes the files of job stores. At the end, each store must equal one that is
 * rebuilt from the log.
 */

import { sleep } from '../../../src/core/platform/time/retry.ts';
import type { StatusReplica } from '../../../src/queues/jobs/store/status-replica.ts';
import { CLAIMABLE_STATES } from '../../../src/queues/protocol/job-calls.ts';
import { JOB_STATES } from '../../../src/queues/protocol/messages/list-jobs.ts';
import { StoreClosedError } from '../../../src/queues/trees/page-file.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import type { WorkloadContext, WorkloadKind } from '../workload.ts';
import { startCascades } from './cascades.ts';

/** It also limits each slice of a cascade to one job. */
export const TINY_JOB_MEMORY = { trackedJobsBytesMax: 2 ** 16 };
const COMPARISONS = { count: 20, pauseMs: 100 };

export const jobStores: WorkloadKind = {
  name: 'jobStores',
  pausesMs: [0],
  start(context) {
    const { timers } = context.world.node('job-stores').platform;
    const damageLater = () =>
      timers.set(context.random.between(1, 2 * context.pauseMs), () => {
        damage(context);
        timer = damageLater();
      });
    let timer = damageLater();
    const cascades = startCascades(context);
    return {
      stop() {
        cascades.stop();
        timers.clear(timer);
        for (const { machine } of context.cluster.nodes) machine.disk.mend('/jobs.');
      },
      waitingFor: cascades.waitingFor,
      async finalCheck() {
        const seen = new Map<string, string[]>();
        for (let count = 0; count < COMPARISONS.count; count++) {
          for (const store of storesOf(context)) {
            compare(store, seen);
            if (count === COMPARISONS.count / 2) store.close('the final check');
          }
          await sleep(timers, COMPARISONS.pauseMs);
        }
      },
    };
  },
};

function damage({ cluster, random }: WorkloadContext): void {
  const { disk } = random.pick(cluster.nodes).machine;
  const files = [...disk.files()].filter(
    ([path, size]) => /\/jobs\.(pages|checkpoint)$/.test(path) && size > 0,
  );
  if (files.length === 0) return;
  const [path, size] = random.pick(files);
  if (random.chance(0.3)) disk.lose(path);
  else for (let count = 0; count < 5; count++) disk.rot(path, random.between(0, size - 1));
}

const storesOf = ({ cluster, image }: WorkloadContext): StatusReplica[] =>
  cluster.nodes.flatMap(({ node }) =>
    [...image().topics.keys()].flatMap((id) => node?.jobs.stores.get(id) ?? []),
  );

/** Stores that have reached the same offset must have the same jobs. */
function compare({ jobs, log, isAtEnd, closing }: StatusReplica, seen: Map<string, string[]>): void {
  if (closing || !isAtEnd || jobs.hasChanges) return;
  const [tracked, claimable] = [jobs.tracked.store, jobs.claimable.store];
  const lines = [`${jobs.inbox.hasOpen} ${claimable.events.count} ${claimable.children.map.size}`];
  try {
    for (const state of JOB_STATES)
      for (const { id, token, attempts, hasId, isDead, options } of Array.from(
        tracked.indexes[state].walk(),
        tracked.jobOf,
      ))
        lines.push(JSON.stringify([token, id, state, attempts, hasId, isDead, options]));
    for (const state of CLAIMABLE_STATES)
      for (const job of claimable.lists[state].walk())
        lines.push(JSON.stringify([job.order, claimable.viewOf(job)]));
  } catch (error) {
    if (error instanceof StoreClosedError) return;
    throw error;
  }
  const where = `${jobs.topic.name} at offset ${log.logEndOffset}`;
  const others = seen.get(where) ?? lines;
  seen.set(where, lines.sort());
  const at = [...lines, undefined].findIndex((line, index) => line !== others[index]);
  if (at >= 0) throw new InvariantViolation('job stores differ', `${where}: ${lines[at]} and ${others[at]}`);
}
