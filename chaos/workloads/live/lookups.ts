/**
 * Writes and deletes a few keys, and reads them with `get`, `getLast` and tables. `checker/lookups.ts` compares each
 * result with the writes.
 */

import {
  ClientError,
  type OdradekClient,
  type RecordMetadata,
  type TransactionalProducer,
} from '../../../src/client/index.ts';
import { checkLookups, type KeyLookup, type KeyWrite } from '../../checker/lookups.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import type { ClientMachine } from '../client-machine.ts';
import { persist, tolerate } from '../queues/queue-run.ts';
import { Stuck, type Workload, type WorkloadContext, type WorkloadKind } from '../workload.ts';

/** A compacted topic, in which tombstones are removed too. */
const ROWS = 'rows';
/** A topic that keeps all records. Some of them are not in the partition of their key. */
const VERSIONS = 'versions';
const PARTITIONS = 2;
/** The keys are prefixes of each other, so that an inexact comparison selects the wrong records. */
const KEYS = ['a', 'a/1', 'a/12', 'a/2', 'b'];
const KEY_PREFIX = 'a/';
const BURST_MAX = 4;
/** Limits the work that piles up during an outage. */
const RUNNING_MAX = 10;
/** The mean time for which a transaction stays open. */
const TRANSACTION_MS = 200;
const CHECK_MS = 100;
const FINAL_MS_MAX = 55_000;

export const LOOKUP_SITUATIONS = [
  'lookup of a deleted key',
  'lookup of a key in two partitions',
  'lookup during an open transaction',
  'table loaded through the key index',
] as const;

export const lookups: WorkloadKind = {
  name: 'lookups',
  pausesMs: [],
  start: (context) => new Lookups(context),
};

interface Sender {
  send(record: {
    topic: string;
    key: string;
    value: string | null;
    timestamp: number;
    partition?: number;
  }): Promise<RecordMetadata>;
}

class Lookups implements Workload {
  readonly #context: WorkloadContext;
  readonly #machine: ClientMachine;
  readonly #writer: OdradekClient;
  /** Each client sends its lookups to a node of its own choice. */
  readonly #readers: OdradekClient[];
  readonly #writes: KeyWrite[] = [];
  readonly #lookups: KeyLookup[] = [];
  readonly #loops: ActionLoop[] = [];
  readonly #idleProducers: TransactionalProducer[] = [];
  #events = 0;
  #running = 0;
  #isStopped = false;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#machine = context.machine('lookups');
    this.#writer = this.#machine.client();
    this.#readers = Array.from({ length: 3 }, () => this.#machine.client());
    this.#watch(this.#start());
  }

  stop(): void {
    this.#isStopped = true;
    for (const loop of this.#loops) loop.stop();
  }

  waitingFor(): string[] {
    return [
      ...(this.#running > 0 ? [`the lookups wait for ${this.#running} operations`] : []),
      ...[...this.#context.image().openTransactions.keys()].map((id) => `transaction ${id} is open`),
    ];
  }

  async finalCheck(): Promise<void> {
    const { clock } = this.#machine.machine.platform;
    const deadlineMs = clock.monotonicMs() + FINAL_MS_MAX;
    const succeed = (read: () => Promise<void>) =>
      persist(this.#machine, async () => {
        if (clock.monotonicMs() > deadlineMs) throw new Stuck('lookups fail in a healthy cluster');
        await read();
      });
    await Promise.all(
      [ROWS, VERSIONS].flatMap((topic) => [
        ...KEYS.map((key) => succeed(() => this.#get(topic, key))),
        succeed(() => this.#loadTable(topic)),
      ]),
    );
    const [anomaly] = checkLookups(this.#writes, this.#lookups);
    if (anomaly) throw new InvariantViolation(anomaly.rule, anomaly.message);
  }

  async #start(): Promise<void> {
    const { cluster, random, image, topicConfigs, pauseMs } = this.#context;
    const admin = this.#writer.admin();
    const topics = {
      [ROWS]: { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': 0.2, 'delete.retention.ms': 2000 },
      [VERSIONS]: topicConfigs,
    };
    for (const [name, own] of Object.entries(topics)) {
      const configs = { ...own, 'segment.bytes': random.pick([1024, 8192]), 'key.index.enable': 'true' };
      await persist(
        this.#machine,
        async () =>
          image().topicByName(name) ??
          admin.createTopic({ name, configs, partitions: PARTITIONS, replicationFactor: 3 }),
      );
    }
    // A node that does not know the topics yet would rightly reject the writes.
    const { index } = image();
    while (cluster.nodes.some(({ node }) => node && node.store.image.index < index))
      await this.#machine.sleep(CHECK_MS);
    const [plain, compressed] = [this.#writer.producer(), this.#writer.producer({ compression: 'lz4' })];
    const topic = () => random.pick([ROWS, VERSIONS]);
    this.#repeat(pauseMs, () =>
      random.chance(0.25) ? this.#transact() : this.#burst(random.pick([plain, compressed])),
    );
    this.#repeat(pauseMs / 2, () => {
      if (random.chance(0.15)) return this.#loadTable(topic());
      return random.chance(0.7) ? this.#get(topic(), random.pick(KEYS)) : this.#getLast(random.pick(KEYS));
    });
    // Lookups must be right without the index too, and while it is being built.
    this.#repeat(5000, async () => {
      await admin.alterConfigs(topic(), { 'key.index.enable': `${random.chance(0.7)}` });
    });
    if (this.#isStopped) this.stop();
  }

  #repeat(pauseMs: number, operation: () => Promise<void>): void {
    let running = 0;
    const act = async () => {
      if (running === RUNNING_MAX) return;
      running++;
      this.#watch(
        operation()
          .catch(tolerate)
          .finally(() => running--),
      );
    };
    this.#loops.push(new ActionLoop({ ...this.#context, pauseMs }, this.#machine, act));
  }

  #watch(task: Promise<unknown>): void {
    this.#running++;
    task
      .catch((error: unknown) => this.#context.recorder.unexpected.push(error as Error))
      .finally(() => this.#running--);
  }

  async #burst(sender: Sender, transaction?: KeyWrite['transaction']): Promise<void> {
    const length = this.#context.random.between(1, BURST_MAX);
    await Promise.all(Array.from({ length }, () => this.#write(sender, transaction).catch(tolerate)));
  }

  async #write(sender: Sender, transaction: KeyWrite['transaction']): Promise<void> {
    const { random, recorder, world } = this.#context;
    const { recoveries } = recorder;
    const [topic, key, sentAt] = [random.pick([ROWS, VERSIONS]), random.pick(KEYS), ++this.#events];
    const value = random.chance(0.25) ? null : `v${sentAt}`;
    const timestamp = Math.floor(this.#machine.machine.platform.clock.wallMs());
    const placement = topic === VERSIONS &&
      random.chance(0.3) && { partition: random.between(0, PARTITIONS - 1) };
    const write: KeyWrite = { topic, key, value, sentAt, ...(transaction && { transaction }) };
    this.#writes.push(write);
    const { partition, offset } = await sender.send({ topic, key, value, timestamp, ...placement });
    write.stored = { partition, offset, timestamp, at: ++this.#events };
    write.isResent = recorder.recoveries > recoveries;
    world.trace.add(`lookups wrote ${JSON.stringify(write)}`);
    // A lookup right after the acknowledgement is the most likely to be stale.
    if (random.chance(0.3)) this.#watch(this.#get(topic, key).catch(tolerate));
  }

  async #transact(): Promise<void> {
    const { random } = this.#context;
    const producer =
      this.#idleProducers.pop() ??
      this.#writer.producer({ transactionalId: `lookups${++this.#events}`, transactionTimeoutMs: 5000 });
    const abort = new ClientError('ABORTED', 'aborted on purpose');
    const times: KeyWrite['transaction'] = {};
    try {
      await producer.transaction(async (transaction) => {
        await this.#burst(transaction, times);
        await this.#machine.sleep(random.exponential(TRANSACTION_MS));
        if (random.chance(0.5)) throw abort;
        times.committingAt = ++this.#events;
      });
      times.committedAt = ++this.#events;
      // The commit is acknowledged before its markers are written.
      const { topic, key } = this.#writes.findLast(({ transaction }) => transaction === times) as KeyWrite;
      this.#watch(this.#get(topic, key).catch(tolerate));
    } catch (error) {
      tolerate(error);
      if (error !== abort) return producer.close().catch(tolerate);
    }
    this.#idleProducers.push(producer);
  }

  /** Returns a reader, and a function that adds a result of the lookup that begins now to the history. */
  #begin(reader: string, topic: string, mustCommit = topic === ROWS) {
    const { random, world } = this.#context;
    // Compaction removes aborted records, which only `read_committed` cannot notice.
    const isReadCommitted = mustCommit || random.chance(0.6);
    const startedAt = ++this.#events;
    const record = (result: Pick<KeyLookup, 'key' | 'count' | 'records' | 'stableOffsets'>) => {
      const lookup = { reader, topic, isReadCommitted, startedAt, endedAt: ++this.#events, ...result };
      world.trace.add(`lookups read ${JSON.stringify(lookup)}`);
      this.#lookups.push(lookup);
    };
    const isolationLevel = isReadCommitted ? 'read_committed' : 'read_uncommitted';
    return { client: random.pick(this.#readers), options: { isolationLevel } as const, record };
  }

  async #get(topic: string, key: string): Promise<void> {
    const { client, options, record } = this.#begin('get', topic);
    const writes = this.#writes.filter((write) => write.topic === topic && write.key === key && write.stored);
    const found = await client.get(topic, key, options);
    record({ key, count: undefined, records: found ? [resultOf(found)] : [] });
    if (!found && writes.some(({ value, transaction }) => value && !transaction))
      this.#note('lookup of a deleted key');
    if (this.#context.image().openTransactions.size > 0) this.#note('lookup during an open transaction');
  }

  async #getLast(key: string): Promise<void> {
    const { client, options, record } = this.#begin('getLast', VERSIONS);
    const count = this.#context.random.pick([1, 3, 100]);
    const found = await client.getLast(VERSIONS, key, count, options);
    record({ key, count, records: found.map(resultOf) });
    if (new Set(found.map(({ partition }) => partition)).size > 1)
      this.#note('lookup of a key in two partitions');
  }

  async #loadTable(topic: string): Promise<void> {
    const { cluster, image } = this.#context;
    const { client, options, record } = this.#begin('table', topic, true);
    const { partitions = [], config } = image().topicByName(topic) ?? {};
    const stableOffsets = partitions.map(({ topicId, partition }) =>
      Math.max(...cluster.nodes.map(({ node }) => node?.logs.get(topicId, partition)?.lastStableOffset ?? 0)),
    );
    const table = client.table(topic, { ...options, keys: ['b'], keyPrefix: KEY_PREFIX });
    await table.ready;
    table.close();
    for (const key of KEYS.filter((each) => each === 'b' || each.startsWith(KEY_PREFIX))) {
      const value = table.get(key);
      record({ key, count: undefined, records: value === undefined ? [] : [{ value }], stableOffsets });
    }
    if (config?.hasKeyIndex && table.size > 0) this.#note('table loaded through the key index');
  }

  #note(situation: (typeof LOOKUP_SITUATIONS)[number]): void {
    this.#context.coverage.note('situation', situation);
  }
}

const resultOf = ({
  value,
  partition,
  offset,
  timestamp,
}: {
  value: string | null;
  partition: number;
  offset: number;
  timestamp: number;
}) => ({
  value,
  place: { partition, offset, timestamp },
});
