/**
 * Fills two queues with plain, tracked and claimable jobs. One has a concurrency limit and one a rate limit, which
 * either API sets. The limits must hold for the sum of the jobs, and every job must run.
 */

import '../../../src/queues/client/admin/queues.ts';
import '../../../src/queues/client/engine.ts';
import { ClaimClient } from '../../../src/queues/client/claims/claim-client.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../workload.ts';
import { persist, tolerate } from './queue-run.ts';

const CONCURRENCY = 2;
const RATE = { jobs: 4, intervalMs: 1_000 };
/** Each limit as our API and as BullMQ sets it. */
const LIMITS = {
  slots: { ours: { globalConcurrency: CONCURRENCY }, theirs: { concurrency: CONCURRENCY } },
  permits: { ours: { rateLimit: RATE }, theirs: { rateJobs: RATE.jobs, rateIntervalMs: RATE.intervalMs } },
};
const BACKLOG = 18;
const LOCK_MS = 15_000;

type QueueName = keyof typeof LIMITS;

interface Run {
  readonly value: string;
  readonly startMs: number;
  endMs: number;
}

export const mixedLimits: WorkloadKind = {
  name: 'mixedLimits',
  pausesMs: [],
  start: (context) => new MixedLimits(context),
};

class MixedLimits implements Workload {
  readonly #context: WorkloadContext;
  readonly #loops: ActionLoop[];
  /** The jobs that were added, or are being added, and have not run. */
  readonly #open = { slots: new Set<string>(), permits: new Set<string>() };
  readonly #runs: Record<QueueName, Run[]> = { slots: [], permits: [] };
  readonly #workingSinceMs = { slots: 0, permits: 0 };
  #count = 0;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#loops = [this.#fill('slots'), this.#fill('permits')];
  }

  stop(): void {
    for (const loop of this.#loops) loop.stop();
  }

  waitingFor(): string[] {
    return Object.entries(this.#open).flatMap(([name, open]) =>
      open.size > 0 ? `${[...open]} of ${name}` : [],
    );
  }

  async finalCheck(): Promise<void> {
    const { slots, permits } = this.#runs;
    // An attempt that has lost its lock has also lost its slot. Its job then runs again.
    const held = slots.filter((run) => !slots.some((other) => other !== run && other.value === run.value));
    for (const { startMs } of held) {
      const running = held.filter((run) => run.startMs <= startMs && startMs < run.endMs);
      if (running.length > CONCURRENCY)
        throw new InvariantViolation('queue concurrency limit', JSON.stringify(running));
    }
    // Any delay between a grant and its start can move jobs together, so only the total has a strict bound.
    const firstMs = this.#workingSinceMs.permits;
    for (const [at, { startMs }] of permits.entries())
      if (at >= RATE.jobs * (1 + Math.floor((startMs - firstMs) / RATE.intervalMs)))
        throw new InvariantViolation('queue rate limit', `${at + 1} jobs started in ${startMs - firstMs} ms`);
  }

  #fill(name: QueueName): ActionLoop {
    const { random } = this.#context;
    const machine = this.#context.machine(`${name}-app`);
    const client = machine.client();
    const queue = client.queue<string>(name, { partitions: 2, replicationFactor: 3 });
    const session = ClaimClient.of(client.internalCluster()).session(name, {
      timeoutMs: LOCK_MS,
      onError: tolerate,
    });
    const open = this.#open[name];
    const isOurs = random.chance(0.5);
    const prepare = async () => {
      await queue.configure(isOurs ? LIMITS[name].ours : {});
      await session.change('configure', { settings: isOurs ? [] : Object.entries(LIMITS[name].theirs) });
      this.#workingSinceMs[name] = this.#context.world.nowMs;
      for (const number of [1, 2]) this.#work(name, number);
    };
    const add = async () => {
      const kind = random.pick(['plain', 'tracked', 'claimable', 'claimable']);
      const value = `${kind}${++this.#count}`;
      open.add(value);
      try {
        if (kind === 'claimable') await session.add({ jobs: [{ name, value: `"${value}"`, addedAt: 0 }] });
        else await queue.add(value, kind === 'tracked' ? { jobId: value } : {});
      } catch (error) {
        tolerate(error);
        open.delete(value);
      }
    };
    let prepared: Promise<void> | undefined;
    return new ActionLoop(this.#context, machine, async () => {
      prepared ??= persist(machine, prepare);
      await prepared;
      await Promise.all(Array.from({ length: BACKLOG - open.size }, add));
    });
  }

  #work(name: QueueName, number: number): void {
    const { world, random } = this.#context;
    const machine = this.#context.machine(`${name}-worker${number}`);
    const handler = async ({ value }: { readonly value: string }) => {
      const run = { value, startMs: world.nowMs, endMs: Number.POSITIVE_INFINITY };
      this.#runs[name].push(run);
      world.trace.add(`${name} started ${value}`);
      await machine.sleep(random.chance(0.1) ? 2_500 : random.between(10, 200));
      run.endMs = world.nowMs;
      this.#open[name].delete(value);
    };
    machine
      .client()
      .queue<string>(name)
      .work(handler, { concurrency: 3, lockDurationMs: LOCK_MS, attempts: 10 });
  }
}
