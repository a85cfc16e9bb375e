/**
 * Adds flows to a queue without workers, and cancels, retries and removes them. With tiny slices, faults interrupt
 * these changes. The counts must never show a part of a flow.
 */

import { ClaimClient } from '../../../src/queues/client/claims/claim-client.ts';
import type { NewJob } from '../../../src/queues/protocol/job-calls.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import type { Workload, WorkloadContext } from '../workload.ts';
import { persist, tolerate } from './queue-run.ts';

const [TRACKED, CLAIMABLE] = ['cascades', 'cascades-claimable'];
const BRANCHES = [0, 1, 2];
const FLOW_JOBS = 1 + BRANCHES.length + BRANCHES.length ** 2;
const PAUSE_MS = 1_000;

export function startCascades(context: WorkloadContext): Pick<Workload, 'stop' | 'waitingFor'> {
  const machine = context.machine('cascades');
  const client = machine.client();
  const queue = client.queue<number>(TRACKED, { partitions: 1, replicationFactor: 3 });
  const claims = ClaimClient.of(client.internalCluster());
  claims.replicationFactor = 3;
  const session = claims.session(CLAIMABLE, { timeoutMs: 8_000, onError: tolerate });
  let [flows, isStopped, isDone] = [0, false, false];

  const check = async (
    call: string,
    count: () => Promise<Record<'waiting' | 'waiting-children', number>>,
  ) => {
    const counts = await persist(machine, count);
    const unfinished = counts.waiting + counts['waiting-children'];
    if (unfinished % FLOW_JOBS !== 0)
      throw new InvariantViolation('partial flow', `${unfinished} jobs are unfinished after ${call}`);
  };
  const changeTracked = async (jobId: string) => {
    const children = BRANCHES.map((value) => ({ value, children: BRANCHES.map((value) => ({ value })) }));
    await queue.addFlow({ jobId, value: 0, children });
    for (const call of ['cancel', 'retry', 'cancel'] as const) {
      await queue[call](jobId).catch(tolerate);
      await check(call, () => queue.countJobs());
    }
  };
  const changeClaimable = async (id: string) => {
    await session.add({ jobs: treeOf(id, 2) });
    await session.change('remove', { id, withChildren: true }).catch(tolerate);
    await check('remove', () => session.query('counts', {}));
  };
  const run = async () => {
    while (!isStopped) {
      await context.random.pick([changeTracked, changeClaimable])(`flow${++flows}`).catch(tolerate);
      await machine.sleep(context.random.exponential(PAUSE_MS));
    }
  };
  void run()
    .catch((error: unknown) => context.recorder.unexpected.push(error as Error))
    .finally(() => {
      isDone = true;
    });
  return {
    stop() {
      isStopped = true;
    },
    waitingFor: () => (isDone ? [] : ['a change of a flow']),
  };
}

function treeOf(id: string, depth: number, parent?: NewJob['parent']): NewJob[] {
  const branches = depth > 0 ? BRANCHES : [];
  return [
    {
      id,
      name: 'n',
      value: '0',
      addedAt: 0,
      children: branches.length,
      ...(parent && { parent, route: 'parent' }),
    },
    ...branches.flatMap((at) => treeOf(`${id}-${at}`, depth - 1, { queue: CLAIMABLE, id })),
  ];
}
