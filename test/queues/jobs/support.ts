/** Queues of claimable jobs on a simulated node, beside the queue `jobs` of `simulatedQueue`. */

import { onTestFinished } from 'vitest';
import { ClaimClient } from '../../../src/queues/client/claims/claim-client.ts';
import type { NewJob } from '../../../src/queues/protocol/job-calls.ts';
import type { simulatedQueue } from '../client/simulated-queue.ts';

const CLAIM = { lock: 'lock', lockMs: 30_000 };

export function claimableQueue({ client, run }: Awaited<ReturnType<typeof simulatedQueue>>, name: string) {
  const session = ClaimClient.of(client.internalCluster()).session(name, { timeoutMs: 30_000, onError() {} });
  const jobOf = (id: string, text: string): NewJob => ({ id, name: 'n', value: `"${text}"`, addedAt: 0 });
  const add = (ids: readonly string[], text = '') =>
    run(session.change('add', { jobs: ids.map((id) => jobOf(id, text)) }));
  const claim = async () => (await run(session.change('claim', CLAIM))).job?.id;
  const finish = (id: string, state: 'completed' | 'failed') =>
    run(session.change('finish', { id, lock: CLAIM.lock, state, result: '1' }));
  return {
    session,
    add,
    claim,
    finish,
    /** Adds a job to an otherwise idle queue, and finishes it. */
    async runJob(id: string, state: 'completed' | 'failed', text = '') {
      await add([id], text);
      await finish((await claim()) as string, state);
    },
    statesOf: (ids: readonly string[]) => run(Promise.all(ids.map((id) => session.query('state', { id })))),
  };
}

export const idsOf = (prefix: string, length: number): string[] =>
  Array.from({ length }, (_, at) => `${prefix}${at}`);

/** Counts the calls of a method from now on: in total, and the most in one turn of the event loop. */
export function countCalls<Name extends string>(
  { prototype }: { prototype: Record<Name, (...args: never[]) => unknown> },
  name: Name,
  onCall = (_total: number) => {},
) {
  const original = prototype[name];
  const calls = { total: 0, inTurn: 0, perTurnMax: 0 };
  prototype[name] = function (this: unknown, ...args) {
    // A tick that a microtask schedules runs after all microtasks of the turn.
    if (calls.inTurn++ === 0)
      queueMicrotask(() => process.nextTick(() => Object.assign(calls, { inTurn: 0 })));
    calls.perTurnMax = Math.max(calls.perTurnMax, calls.inTurn);
    onCall(++calls.total);
    return original.apply(this, args);
  };
  onTestFinished(() => {
    prototype[name] = original;
  });
  return calls;
}

/** Returns the job store of a queue on a node. */
export function storeOf(
  { cluster }: Awaited<ReturnType<typeof simulatedQueue>>,
  nodeId: number,
  queue: string,
) {
  const { node } = cluster.member(nodeId);
  const store = node?.jobs.stores.get(node.store.image.topicIds.get(`${queue}.status`) ?? '');
  if (!store) throw new Error(`node ${nodeId} has no store of ${queue}`);
  return store;
}
