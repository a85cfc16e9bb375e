import {
  type AddOptions,
  ClientError,
  type OdradekClient,
  type TransactionalProducer,
} from '../../../src/client/index.ts';
import type { Add, Withdraw } from '../../checker/queues/history.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import type { ClientMachine } from '../client-machine.ts';
import { clientErrorOf } from '../core/member-history.ts';
import type { Workload } from '../workload.ts';
import { type QueueRun, type TextQueue, tolerate } from './queue-run.ts';

const KEYS = 6;
const BURST_MAX = 4;
const DELAY_MS_MAX = 3000;
/** Longer than any run, even with clock jumps. */
const DEDUPLICATION_MS = 24 * 3_600_000;
/** Limits the work that piles up during an outage. */
const RUNNING_MAX = 8;

/** A client that adds jobs in every way that a queue offers, with several operations in flight. */
export class Adder implements Workload {
  readonly #run: QueueRun;
  readonly #machine: ClientMachine;
  readonly #client: OdradekClient;
  readonly #queue: TextQueue;
  readonly #loop: ActionLoop;
  /** The last confirmed job of each key. */
  readonly #lastOfKey = new Map<string, string>();
  /** The due times of jobs whose delay starts on a node's clock, if that clock is right. */
  readonly #relative = new Map<Add, number>();
  readonly #unconfirmed = new Set<Add>();
  readonly #idleProducers: TransactionalProducer[] = [];
  #names = 0;
  #running = 0;

  constructor(run: QueueRun, name: string) {
    const { context } = run;
    this.#run = run;
    this.#machine = context.machine(name);
    this.#client = this.#machine.client();
    this.#queue = run.open(this.#client);
    context.cluster.onRecovered.push(() => {
      for (const add of this.#unconfirmed) add.isResent = true;
    });
    const operations = [
      () => this.#addBurst(),
      () => this.#addBurst(),
      () => this.#addDelayed(this.#begin()),
      () => this.#addAndWithdraw(),
      () => this.#addWithSharedId(),
      () => this.#addInTransaction(),
      () => this.#request(),
    ];
    this.#loop = new ActionLoop(context, this.#machine, async () => {
      if (this.#running === RUNNING_MAX) return;
      this.#running++;
      const operation = context.random.pick(operations);
      run.watch(
        operation()
          .catch(tolerate)
          .finally(() => this.#running--),
      );
    });
  }

  stop(): void {
    this.#loop.stop();
  }

  waitingFor(): string[] {
    return this.#running > 0 ? [`${this.#machine.processName} waits for ${this.#running} operations`] : [];
  }

  /** Sets the due times that depend on how far behind the nodes' clocks have been. */
  async finalCheck(): Promise<void> {
    for (const [add, dueMs] of this.#relative) add.dueMs = dueMs - this.#run.clocks.behindMs;
  }

  #newName(): string {
    return `${this.#machine.machine.name}-${this.#names++}`;
  }

  #begin(fields?: Partial<Add>): Add {
    return this.#run.record<Add>({ type: 'add', job: this.#newName(), outcome: 'unknown', ...fields });
  }

  /** Returns a random key, and a priority that depends on it, because keys are ordered only within a priority. */
  #route() {
    const index = this.#run.context.random.between(0, KEYS - 1);
    return { key: `k${index}`, priority: index === 0 ? 'high' : 'normal' } as const;
  }

  /** Marks the adds as resent if the quorum is recovered before they are confirmed. */
  async #sending<T>(adds: readonly Add[], sent: Promise<T>): Promise<T> {
    for (const add of adds) this.#unconfirmed.add(add);
    // After a failure the adds stay in the set, because a request that has timed out still sends its job.
    const result = await sent;
    for (const add of adds) this.#unconfirmed.delete(add);
    return result;
  }

  async #add(add: Add, options: AddOptions): Promise<void> {
    const { duplicate } = await this.#sending(
      options.transaction ? [] : [add],
      this.#queue.add(add.job, { ...this.#route(), ...options }),
    );
    // A resent job with an id of its own can be a duplicate only of itself.
    if (duplicate) add.outcome = add.isResent && !add.sharedId ? 'ok' : 'duplicate';
    else if (!options.transaction) add.outcome = 'ok';
  }

  async #addBurst(): Promise<void> {
    const jobs = Array.from({ length: this.#run.context.random.between(1, BURST_MAX) }, () => {
      const route = this.#route();
      const after = this.#lastOfKey.get(route.key);
      return { route, add: this.#begin(after === undefined ? {} : { after }) };
    });
    await this.#sending(
      jobs.map(({ add }) => add),
      this.#queue.addMany(jobs.map(({ route, add }) => ({ value: add.job, ...route }))),
    );
    for (const { route, add } of jobs) {
      add.outcome = 'ok';
      this.#lastOfKey.set(route.key, add.job);
    }
  }

  #addDelayed(add: Add, options: AddOptions = {}): Promise<void> {
    const { context, clocks } = this.#run;
    const delayMs = context.random.between(1, DELAY_MS_MAX);
    add.dueMs = clocks.trueMs + delayMs;
    if (context.random.chance(0.5)) return this.#add(add, { ...options, at: add.dueMs });
    this.#relative.set(add, add.dueMs);
    return this.#add(add, { ...options, delayMs });
  }

  /** Cancels or replaces a delayed job, often at the moment when the scheduler moves it. */
  async #addAndWithdraw(): Promise<void> {
    const { context, clocks } = this.#run;
    const { random } = context;
    const dueMs = clocks.trueMs + random.between(1, DELAY_MS_MAX);
    const add = this.#begin({ dueMs });
    const id = add.job;
    await this.#add(add, { id, at: dueMs });
    add.mayHaveCopy = add.isResent === true && clocks.latestMs >= dueMs;
    const leftMs = dueMs - clocks.trueMs;
    await this.#machine.sleep(
      random.chance(0.6) ? leftMs + random.between(-10, 30) : leftMs * random.float(),
    );
    const withdraw = this.#run.record<Withdraw>({ type: 'withdraw', job: id, outcome: 'unknown' });
    if (random.chance(0.5)) {
      const { recoveries } = context.recorder;
      if (await this.#queue.cancel(id)) withdraw.outcome = 'ok';
      // After a quorum recovery, the resent cancellation finds no job if the first one took effect.
      else if (context.recorder.recoveries === recoveries) withdraw.outcome = 'failed';
    } else {
      await this.#addDelayed(this.#begin(), { id, replace: true });
      if (clocks.latestMs < dueMs) withdraw.outcome = 'ok';
    }
  }

  /** Adds a job under a recent or an old id, which the other adders use too. */
  #addWithSharedId(): Promise<void> {
    const { random, world } = this.#run.context;
    const newest = Math.floor(world.nowMs / DELAY_MS_MAX);
    const sharedId = `shared-${random.chance(0.5) ? newest : random.between(0, newest)}`;
    const options = { id: sharedId, deduplicationMs: DEDUPLICATION_MS };
    const add = this.#begin({ sharedId });
    return random.chance(0.5) ? this.#add(add, options) : this.#addDelayed(add, options);
  }

  async #addInTransaction(): Promise<void> {
    const { random } = this.#run.context;
    const producer =
      this.#idleProducers.pop() ??
      this.#client.producer({ transactionalId: this.#newName(), transactionTimeoutMs: 5000 });
    const adds = [this.#begin({ outcome: 'failed' }), this.#begin({ outcome: 'failed' })] as const;
    const committed = producer.transaction(async (transaction) => {
      await this.#add(adds[0], { transaction });
      await this.#addDelayed(adds[1], { transaction });
      await this.#machine.sleep(random.exponential(50));
      if (random.chance(0.3)) throw new ClientError('ABORTED', 'aborted on purpose');
      for (const add of adds) add.outcome = 'unknown';
    });
    const error = await committed.then(() => undefined, clientErrorOf);
    if (!error) for (const add of adds) add.outcome = 'ok';
    if (!error || error.code === 'ABORTED') this.#idleProducers.push(producer);
    else await producer.close();
    if (error) throw error;
  }

  async #request(): Promise<void> {
    const add = this.#begin();
    const result = await this.#sending([add], this.#queue.request(add.job, { timeoutMs: DELAY_MS_MAX }));
    add.outcome = 'ok';
    if (result !== add.job) throw new InvariantViolation('reply of another job', `${result} for ${add.job}`);
  }
}
