/**
 * The stream processing workload. Instances are added, killed, paused and restarted while the input grows, and their
 * committed results must equal a batch computation.
 */

import { GRACE_MS, type Sale, WINDOW_MS, wrongResults } from '../../checker/stream-results.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import type { ClientMachine } from '../client-machine.ts';
import { readFinalLogs } from '../live/subscriptions/final-logs.ts';
import { persist, tolerate } from '../queues/queue-run.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../workload.ts';
import { APPLICATION_ID, AppMachine } from './app-machine.ts';

const TOPICS = ['orders', 'payments', 'customers', 'results'];
const PARTITIONS = 2;
const INSTANCES_MAX = 4;
const KEYS = 6;
/** The mean interval at which an instance is added or disturbed. */
const DISTURB_MS = 1800;
const FENCE_MS = 6000;
const CHECK_MS = 500;
/** An instance sees no lag while it waits for a node that lost power. This allows for a request timeout. */
const CATCH_UP_MS_MAX = 45_000;

export const streamProcessing: WorkloadKind = {
  name: 'streams',
  pausesMs: [],
  start: (context) => new StreamProcessing(context),
};

class StreamProcessing implements Workload {
  readonly killable: AppMachine[] = [];
  readonly #context: WorkloadContext;
  readonly #owner: ClientMachine;
  readonly #loops: ActionLoop[] = [];
  #sales = 0;
  #sending = 0;
  #isStopped = false;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#owner = context.machine('shops');
    this.#start().catch((error: unknown) => context.recorder.unexpected.push(error as Error));
  }

  stop(): void {
    this.#isStopped = true;
    for (const part of [...this.#loops, ...this.killable]) part.stop();
  }

  waitingFor(): string[] {
    const { recorder, image } = this.#context;
    if (recorder.unexpected.length > 0) throw recorder.unexpected[0];
    return [
      ...(this.#loops.length === 0 || this.#sending > 0 ? ['the shops wait for their topics or sends'] : []),
      ...this.killable.flatMap((machine) => machine.waitingFor()),
      ...[...image().openTransactions.keys()].map((id) => `transaction ${id} is open`),
    ];
  }

  async finalCheck(): Promise<void> {
    const { world } = this.#context;
    const deadlineMs = world.nowMs + CATCH_UP_MS_MAX;
    do await this.#owner.sleep(CHECK_MS);
    while (
      (this.waitingFor().length > 0 || (await this.#wrongResults()).length > 0) &&
      world.nowMs < deadlineMs
    );
    // A duplicate could still be uncommitted, so the verdict follows the last commits.
    await Promise.all(this.killable.map((machine) => machine.close()));
    await this.#owner.sleep(CHECK_MS);
    const wrong = await this.#wrongResults();
    if (wrong.length > 0)
      throw new InvariantViolation('stream results differ from the batch', wrong.slice(0, 5).join('\n  '));
  }

  async #wrongResults(): Promise<string[]> {
    const [orders, payments, customers, results] = await Promise.all(
      TOPICS.map((topic) => readFinalLogs(this.#context, topic)),
    );
    return wrongResults({ orders, payments, customers, results });
  }

  async #start(): Promise<void> {
    const context = this.#context;
    const { cluster, random, image } = context;
    const client = this.#owner.client();
    const topics = TOPICS.map((name) => ({
      name,
      partitions: PARTITIONS,
      replicationFactor: 3,
      ifNotExists: true,
    }));
    await Promise.all(topics.map((topic) => persist(this.#owner, () => client.admin().createTopic(topic))));
    // A node that does not know the topics yet would rightly make an instance stop.
    const { index } = image();
    while (cluster.nodes.some(({ node }) => node && node.store.image.index < index))
      await this.#owner.sleep(CHECK_MS);

    const standbyReplicas = random.pick([0, 1, 1]);
    const add = () =>
      this.killable.push(new AppMachine(context, `app${this.killable.length + 1}`, standbyReplicas));
    add();
    add();
    const producer = client.producer();
    this.#loops.push(
      new ActionLoop(context, this.#owner, async () => {
        this.#sending++;
        // The batch computation reads the input logs, so the outcome of a send does not matter.
        void producer
          .sendMany(this.#nextRecords())
          .catch(tolerate)
          .finally(() => this.#sending--);
      }),
      new ActionLoop({ ...context, pauseMs: DISTURB_MS }, this.#owner, async () => {
        if (this.killable.length < INSTANCES_MAX && random.chance(0.25)) add();
        else random.pick(this.killable).disturb();
      }),
      // After a takeover, the successor's changelog records would repair any state that an abort left behind.
      // Fencing a live instance makes it continue with its own stores instead.
      new ActionLoop({ ...context, pauseMs: FENCE_MS }, this.#owner, async () => {
        const members = [...(image().groups.get(APPLICATION_ID)?.members.keys() ?? [])];
        if (members.length === 0) return;
        const rival = client.producer({ transactionalId: `${APPLICATION_ID}-${random.pick(members)}` });
        await rival.begin().finally(() => rival.close());
      }),
    );
    if (this.#isStopped) this.stop();
  }

  /** Returns sales, of which some are out of order or late, and a customer who moves or is deleted. */
  #nextRecords(): { topic: string; key: string; value: string | null }[] {
    const { random } = this.#context;
    const anyOf = (prefix: string) => `${prefix}${random.between(1, KEYS)}`;
    const sales = ['orders', 'orders', 'orders', 'payments'].map((topic) => {
      const ageMs = random.between(0, random.chance(0.2) ? 2 * WINDOW_MS : GRACE_MS);
      const at = this.#owner.machine.platform.clock.wallMs() - ageMs;
      const sale: Sale = {
        id: ++this.#sales,
        customer: anyOf('customer'),
        amount: random.between(1, 999),
        at,
      };
      return { topic, key: anyOf('shop'), value: JSON.stringify(sale) };
    });
    const region = random.chance(0.2) ? null : JSON.stringify(anyOf('region'));
    return random.chance(0.5)
      ? sales
      : [...sales, { topic: 'customers', key: anyOf('customer'), value: region }];
  }
}
