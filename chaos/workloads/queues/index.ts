/**
 * The job queue workloads. Adders and workers use the public client, `leader-tap.ts` observes the nodes, and
 * `checker/queues/` verifies the history.
 */

import type { Admin, QueueSettings } from '../../../src/client/index.ts';
import { readUtf8 } from '../../../src/core/protocol/bytes/utf8.ts';
import { queueTopicNames } from '../../../src/queues/client/names.ts';
import { checkQueueHistory } from '../../checker/queues/checker.ts';
import { eventsOf, type QueueHistory } from '../../checker/queues/history.ts';
import { lostJobs } from '../../checker/queues/outcome-rules.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import type { ClientMachine } from '../client-machine.ts';
import { together, type Workload, type WorkloadContext, type WorkloadKind } from '../workload.ts';
import { Adder } from './adder.ts';
import { tapLeaders } from './leader-tap.ts';
import { jobName, persist, QueueRun, type RunSettings, SCHEDULE, type TextQueue } from './queue-run.ts';
import { situationsIn } from './situations.ts';
import { WorkerMachine } from './worker-machine.ts';

const NAME = 'jobs';
const TOPICS = queueTopicNames(NAME);
const TICK_SECONDS = 2;
/** The mean interval at which a worker is killed, paused or restarted. */
const DISTURB_MS = 2500;
/** The delay topic's `min.compaction.lag.ms`. With the default of two minutes, no run would compact it. */
const COMPACTION_LAG_MS = 8000;
const CUT_POLL_MS = 100;
const POLL_MS = 500;
/** A job that is never due, and must still be waiting at the end. */
const DISTANT = { id: 'distant', delayMs: 90 * 24 * 3_600_000 };
/**
 * The counts of a queue are not one snapshot, and omit open transactions. A job is therefore reported as lost
 * only after the queue has been empty in this many polls. That outlasts a transaction that a quorum recovery has
 * left hanging, which hides the jobs behind it until its leader aborts it, within 20 s.
 */
const EMPTY_POLLS_MAX = 50;

/** The workload that requires every job to run once. It suits only faults that leave the cluster reachable. */
export const LEASED_QUEUE = 'leasedQueue';

function queueWorkload(name: string, overrides: QueueSettings, checksLeases = false): WorkloadKind {
  const start = (context: WorkloadContext) =>
    new QueueWorkload(
      context,
      {
        attempts: 3,
        backoff: { type: 'exponential', delayMs: 300 },
        orderBy: 'none',
        lockDurationMs: context.random.pick([1000, 2500]),
        rateLimit: context.random.chance(0.2) ? { jobs: 10, intervalMs: 250 } : null,
        ...overrides,
      },
      checksLeases,
    );
  return { name, pausesMs: [], start };
}

export const QUEUE_WORKLOADS: readonly WorkloadKind[] = [
  queueWorkload('queue', {}),
  queueWorkload('orderedQueue', { orderBy: 'key' }),
  // A backoff of more than ten seconds moves to the delay topic.
  queueWorkload('longBackoffQueue', { backoff: { type: 'fixed', delayMs: 10_500 } }),
  queueWorkload(LEASED_QUEUE, { lockDurationMs: 20_000, rateLimit: null }, true),
];

/** The workloads whose keys take turns. */
export const FAIR_QUEUE_WORKLOADS: readonly WorkloadKind[] = [
  queueWorkload('fairQueue', { keyConcurrency: 2, keyRateLimit: { jobs: 3, intervalMs: 1000 } }),
  queueWorkload('fairOrderedQueue', { fairness: 'key', orderBy: 'key' }),
];

class QueueWorkload implements Workload {
  readonly killable: readonly WorkerMachine[];
  readonly #run: QueueRun;
  readonly #adders: Workload;
  readonly #disturbances: ActionLoop;
  readonly #machine: ClientMachine;
  readonly #admin: Admin;
  readonly #queue: TextQueue;
  readonly #setUp: Promise<void>;
  /** The positions of the dead letters in the history. */
  readonly #deadLetters = new Set<string>();
  #waitingFor: string | undefined = 'its setup';

  constructor(context: WorkloadContext, settings: RunSettings, checksLeases: boolean) {
    const run = new QueueRun(context, NAME, settings, checksLeases);
    tapLeaders(run);
    this.#run = run;
    this.#machine = context.machine('queue-owner');
    const client = this.#machine.client();
    this.#admin = client.admin();
    this.#queue = run.open(client);
    // All clients start at once, so they race to create the queue.
    this.#adders = together([1, 2].map((id) => new Adder(run, `adder${id}`)));
    this.killable = [1, 2, 3].map((id) => new WorkerMachine(run, `worker${id}`));
    this.#disturbances = new ActionLoop({ ...context, pauseMs: DISTURB_MS }, this.#machine, async () =>
      context.random.pick(this.killable).disturb(),
    );
    this.#setUp = persist(this.#machine, () => this.#prepare());
    if (checksLeases) run.watch(this.#returnJobsToIsolatedNodes());
  }

  /** A node that has just been isolated still delivers jobs, but cannot store that a worker has returned them. */
  async #returnJobsToIsolatedNodes(): Promise<void> {
    const { cluster, world, random } = this.#run.context;
    const names = cluster.nodes.map(({ machine }) => machine.name);
    for (let wasCut = false; !this.#run.isDraining; await this.#machine.sleep(CUT_POLL_MS)) {
      const isCut = names.some((from) => names.some((to) => world.network.isCut(from, to)));
      if (isCut && !wasCut) random.pick(this.killable).returnJobs();
      wasCut = isCut;
    }
  }

  stop(): void {
    this.#run.isDraining = true;
    this.#adders.stop();
    this.#disturbances.stop();
    void this.#setUp.then(() => this.#drain());
  }

  waitingFor(): string[] {
    const own = this.#waitingFor === undefined ? [] : [`the queue waits for ${this.#waitingFor}`];
    return [...own, ...this.#adders.waitingFor(), ...this.killable.flatMap((worker) => worker.waitingFor())];
  }

  async finalCheck(): Promise<void> {
    await this.#adders.finalCheck?.();
    await this.#readDeadLetters();
    const [anomaly] = checkQueueHistory(this.#history);
    if (anomaly) throw new InvariantViolation(anomaly.rule, anomaly.message);
    if (!(await this.#queue.cancel(DISTANT.id))) throw new InvariantViolation('job lost', DISTANT.id);
    for (const name of situationsIn(this.#history)) this.#run.context.coverage.note('situation', name);
  }

  get #history(): QueueHistory {
    const { settings, events } = this.#run;
    return {
      lockMs: settings.lockDurationMs,
      attempts: settings.attempts,
      backoffMsMin: settings.backoff.delayMs,
      isOrdered: settings.orderBy === 'key',
      keyConcurrency: settings.keyConcurrency ?? Number.POSITIVE_INFINITY,
      isAlwaysReachable: this.#run.checksLeases,
      tickMs: TICK_SECONDS * 1000,
      events,
    };
  }

  /** Adds the schedule, and shrinks the segments so that they are compacted and deleted during a run. */
  async #prepare(): Promise<void> {
    const small = { 'segment.bytes': 2048 };
    await this.#queue.add(DISTANT.id, DISTANT);
    await this.#queue.schedule(SCHEDULE, SCHEDULE, { cron: `*/${TICK_SECONDS} * * * * *` });
    await this.#admin.alterConfigs(TOPICS.normal, { ...small, ...this.#run.context.topicConfigs });
    await this.#admin.alterConfigs(TOPICS.delayed, { ...small, 'min.compaction.lag.ms': COMPACTION_LAG_MS });
  }

  async #drain(): Promise<void> {
    const healedMs = this.#run.clocks.trueMs;
    this.#waitingFor = 'the next tick of its schedule';
    const hasTicked = () =>
      eventsOf(this.#history, 'deliver').some(({ tick }) => tick && tick.dueMs > healedMs);
    while (!hasTicked()) await this.#machine.sleep(POLL_MS);
    this.#waitingFor = 'its schedule to be removed';
    await persist(this.#machine, () => this.#queue.unschedule(SCHEDULE));
    for (let emptyPolls = 0; ; await this.#machine.sleep(POLL_MS)) {
      const backlog = await persist(this.#machine, () => this.#backlog());
      const [lost] = lostJobs(this.#history);
      emptyPolls = backlog === undefined ? emptyPolls + 1 : 0;
      const isDrained = emptyPolls >= (lost ? EMPTY_POLLS_MAX : 2);
      this.#waitingFor = isDrained ? undefined : `${backlog ?? 'another poll'}; ${lost?.message ?? ''}`;
    }
  }

  /** Describes the unfinished work, or returns undefined if there is none. */
  async #backlog(): Promise<string | undefined> {
    if (this.#adders.waitingFor().length > 0) return 'its adders';
    const { waiting, running, retrying, delayed, dead, problems } = await this.#queue.describe();
    if (dead !== this.#deadLetters.size) await this.#readDeadLetters();
    const transactions = [...this.#run.context.image().openTransactions.keys()];
    const isEmpty =
      waiting + running + retrying + problems.length + transactions.length === 0 && delayed <= 1;
    return isEmpty
      ? undefined
      : JSON.stringify({ waiting, running, retrying, delayed, problems, transactions });
  }

  async #readDeadLetters(): Promise<void> {
    const { letters } = await this.#admin.listDeadLetters(NAME, { limit: 1000 });
    for (const { position, id, value } of letters) {
      if (this.#deadLetters.has(position)) continue;
      this.#deadLetters.add(position);
      this.#run.record({ type: 'dead', job: jobName({ id, value: value ? readUtf8(value) : '' }) });
    }
  }
}
