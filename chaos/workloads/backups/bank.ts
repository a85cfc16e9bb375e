/**
 * Tellers whose transactions span a plain topic, a compacted topic, a constantly purged topic and a group's
 * offsets, and the rules that any consistent copy of that data satisfies.
 */

import type { NewTopic, TransactionalProducer } from '../../../src/client/index.ts';
import { NO_MEMBER } from '../../../src/core/client/consumer/offset-committer.ts';
import { type TextRecord, tableOf } from '../../checker/backup-contents.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import type { ClientMachine } from '../client-machine.ts';
import { clientErrorOf } from '../core/member-history.ts';
import type { WorkloadContext } from '../workload.ts';

export const TELLERS = 3;
const ABORT_CHANCE = 0.2;

const topic = (name: string, configs = {}): NewTopic => ({
  name,
  partitions: TELLERS,
  configs: { 'segment.bytes': '1024', ...configs },
});

export const BANK_TOPICS = [
  topic('ledger'),
  topic('purged'),
  topic('latest', {
    'cleanup.policy': 'compact',
    'min.cleanable.dirty.ratio': '0',
    'delete.retention.ms': '1',
  }),
];

/** A backup or a restored cluster. */
export interface BankCopy {
  readonly name: string;
  records(topic: string, partition: number): Promise<readonly TextRecord[]>;
  /** Returns the offset that a group has committed in the topic `purged`. */
  offset(groupId: string, partition: number): Promise<number | undefined>;
}

export class Teller {
  readonly loop: ActionLoop;
  /** The virtual time at which each commit was acknowledged. */
  readonly #committedMs = new Map<string, number>();
  readonly #maybeCommitted = new Set<string>();
  readonly #context: WorkloadContext;
  readonly #machine: ClientMachine;
  readonly #name: string;
  readonly #partition: number;
  /** The keys of the compacted topic that the next transaction deletes. */
  #keys: string[] = [];
  #transactions = 0;

  constructor(context: WorkloadContext, partition: number) {
    this.#context = context;
    this.#partition = partition;
    this.#name = `teller${partition}`;
    this.#machine = context.machine(this.#name);
    const client = this.#machine.client();
    const admin = client.admin({ timeoutMs: 1 });
    let producer: TransactionalProducer | undefined;
    this.loop = new ActionLoop(context, this.#machine, async () => {
      producer ??= client.producer({
        transactionalId: this.#name,
        transactionTimeoutMs: 10_000,
        lingerMs: 0,
      });
      try {
        const offset = await this.#transact(producer);
        if (offset === undefined) return;
        context.recorder.deletesBefore({ topic: 'purged', partition }, offset);
        void admin.deleteRecords([{ topic: 'purged', partition, offset }]).catch(clientErrorOf);
      } catch (error) {
        void producer.close().catch(clientErrorOf);
        producer = undefined;
        throw error;
      }
    });
  }

  /** Checks this teller's data in the copy of a backup that began at `beganMs`. */
  async check(copy: BankCopy, beganMs: number): Promise<void> {
    const expect = (rule: string, actual: unknown, expected: unknown) => {
      if (String(actual) !== String(expected))
        throw new InvariantViolation(
          rule,
          `${copy.name}, ${this.#name}: found [${actual}], expected [${expected}]`,
        );
    };
    const own = async (partition: number) =>
      (await copy.records('ledger', partition % TELLERS))
        .filter(({ key }) => key === this.#name)
        .map(({ value }) => String(value));
    const debits = await own(this.#partition);
    expect('torn transaction', await own(this.#partition + 1), debits);
    expect(
      'aborted transaction backed up',
      debits,
      [...this.#maybeCommitted].filter((id) => debits.includes(id)),
    );
    const lost = [...this.#committedMs].filter(([id, atMs]) => atMs < beganMs && !debits.includes(id));
    expect('committed transaction not backed up', lost, []);
    expect(
      'torn compacted state',
      Object.keys(tableOf(await copy.records('latest', this.#partition))),
      debits.slice(-1),
    );
    const offset = await copy.offset(this.#name, this.#partition);
    const next = (await copy.records('purged', this.#partition)).find((record) => record.offset === offset);
    expect('torn offsets', offset === undefined ? [] : next?.value, debits.slice(-1));
  }

  /** Returns the committed offset, or undefined if the transaction was aborted. */
  async #transact(producer: TransactionalProducer): Promise<number | undefined> {
    const { random, world } = this.#context;
    const [key, value, partition] = [this.#name, `t${++this.#transactions}`, this.#partition];
    await producer.begin();
    const [{ offset }] = await Promise.all([
      producer.send({ topic: 'purged', partition, key, value }),
      producer.send({ topic: 'ledger', partition, key, value }),
      producer.send({ topic: 'ledger', partition: (partition + 1) % TELLERS, key, value }),
      producer.send({ topic: 'latest', partition, key: value, value: '.'.repeat(300) }),
      ...this.#keys.map((old) => producer.send({ topic: 'latest', partition, key: old, value: null })),
    ]);
    const topicId = this.#context.image().topicIds.get('purged') ?? '';
    const commits = [{ topic: 'purged', topicId, partition, offset, leaderEpoch: -1, metadata: null }];
    await producer.sendOffsets({ consumed: () => ({ groupId: key, identity: NO_MEMBER, commits }) });
    if (offset < 0 || random.chance(ABORT_CHANCE)) return producer.abort().then(() => undefined);
    this.#maybeCommitted.add(value);
    this.#keys.push(value);
    await producer.commit();
    this.#committedMs.set(value, world.nowMs);
    this.#keys = [value];
    return offset;
  }
}
