import {
  ClientError,
  type OdradekClient,
  type RecordMetadata,
  type TransactionalProducer,
} from '../../../../src/client/index.ts';
import { LiveClient } from '../../../../src/live/client/live-client.ts';
import type { TableWrite } from '../../../checker/subscriptions/history.ts';
import { ActionLoop } from '../../action-loop.ts';
import type { ClientMachine } from '../../client-machine.ts';
import { tolerate } from '../../queues/queue-run.ts';
import type { Workload } from '../../workload.ts';
import { EVENTS, KEYS, STATE, type SubscriptionRun } from './subscription-run.ts';

const BURST_MAX = 6;
/** Limits the work that piles up during an outage. */
const RUNNING_MAX = 12;
const ABORT_CHANCE = 0.4;
const TOMBSTONE_CHANCE = 0.2;
/** The mean time for which a transaction holds back the last stable offset. */
const TRANSACTION_MS = 200;

interface Sender {
  send(record: { topic: string; key: string | null; value: string | null }): Promise<RecordMetadata>;
}

/** Writes batches of mixed keys: plain, compressed, in transactions and with the small client. */
export class Writers implements Workload {
  readonly #run: SubscriptionRun;
  readonly #valueBytesMax: number;
  readonly #machine: ClientMachine;
  readonly #client: OdradekClient;
  readonly #loop: ActionLoop;
  readonly #idleProducers: TransactionalProducer[] = [];
  #names = 0;
  #running = 0;

  constructor(run: SubscriptionRun, valueBytesMax: number) {
    const { context } = run;
    const { random } = context;
    this.#run = run;
    this.#valueBytesMax = valueBytesMax;
    this.#machine = context.machine('writers');
    this.#client = this.#machine.client();
    const plain = this.#client.producer();
    const compressed = this.#client.producer({ compression: random.pick(['gzip', 'lz4'] as const) });
    const { network: dialer, clock, timers, random: entropy, logger } = this.#machine.machine.platform;
    // The small client cannot authenticate with a password.
    const small = this.#machine.login()
      ? plain
      : new LiveClient(
          { bootstrap: context.cluster.bootstrap },
          { dialer, clock, timers, random: entropy, logger },
        );
    const operations = [
      ...[plain, compressed, small].map((sender) => () => this.#burst(() => this.#sendEvent(sender))),
      () => this.#burst(() => this.#sendState(plain)),
      () => this.#transact(),
    ];
    this.#loop = new ActionLoop(context, this.#machine, async () => {
      if (this.#running === RUNNING_MAX) return;
      this.#running++;
      run.watch(
        random
          .pick(operations)()
          .finally(() => this.#running--),
      );
    });
  }

  stop(): void {
    this.#loop.stop();
  }

  waitingFor(): string[] {
    return this.#running > 0 ? [`the writers wait for ${this.#running} operations`] : [];
  }

  async #burst(send: () => Promise<void>): Promise<void> {
    const length = this.#run.context.random.between(1, BURST_MAX);
    await Promise.all(Array.from({ length }, () => send().catch(tolerate)));
  }

  async #sendEvent(sender: Sender): Promise<void> {
    const { random, recorder } = this.#run.context;
    const { recoveries } = recorder;
    const value = `v${this.#names++}`;
    const padded = value.padEnd(random.between(0, this.#valueBytesMax));
    const { partition, offset } = await sender
      .send({
        topic: EVENTS,
        key: random.pick([...KEYS, null]),
        value: padded,
      })
      .finally(() => {
        if (recorder.recoveries > recoveries) this.#run.resent.add(value);
      });
    this.#run.sends.push({ partition, offset, value });
  }

  async #sendState(sender: Sender): Promise<void> {
    const { random, recorder } = this.#run.context;
    const { recoveries } = recorder;
    const write: TableWrite = {
      key: random.pick(KEYS),
      value: random.chance(TOMBSTONE_CHANCE) ? null : `v${this.#names++}`,
    };
    this.#run.tableWrites.push(write);
    const { offset } = await sender.send({ topic: STATE, ...write });
    write.acknowledged = { offset, atMs: this.#run.nowMs };
    write.isResent = recorder.recoveries > recoveries;
  }

  async #transact(): Promise<void> {
    const { random } = this.#run.context;
    const producer =
      this.#idleProducers.pop() ??
      this.#client.producer({ transactionalId: `t${this.#names++}`, transactionTimeoutMs: 5000 });
    const abort = new ClientError('ABORTED', 'aborted on purpose');
    try {
      await producer.transaction(async (transaction) => {
        await this.#burst(() => this.#sendEvent(transaction));
        await this.#machine.sleep(random.exponential(TRANSACTION_MS));
        if (random.chance(ABORT_CHANCE)) throw abort;
      });
    } catch (error) {
      tolerate(error);
      if (error !== abort) return producer.close().catch(tolerate);
    }
    this.#idleProducers.push(producer);
  }
}
