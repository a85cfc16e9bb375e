/**
 * Mirrors between the run's cluster and a second one, while the nodes of both and two mirror processes fail. The
 * topics are promoted, by force during the load or as planned after it. Ordinary consumers judge the result.
 */

import { type OdradekClient, string } from '../../../src/client/index.ts';
import type { Promotion } from '../../../src/mirrors/runner/choice.ts';
import { promote } from '../../../src/mirrors/runner/promote.ts';
import { verify } from '../../../src/mirrors/runner/verify.ts';
import { CLIENT } from '../../cluster/logins.ts';
import { SimCluster } from '../../cluster/sim-cluster.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import { ClientMachine } from '../client-machine.ts';
import { persist } from '../queues/queue-run.ts';
import { Stuck, type Workload, type WorkloadContext, type WorkloadKind } from '../workload.ts';
import { MirrorMachine } from './machine.ts';
import { strikeNode, strikeProcess } from './strikes.ts';

const [EVENTS, TABLE, FRAGILE] = ['copied-events', 'copied-table', 'copied-fragile'];
const GROUP = 'copied-readers';
const FIRST = { topic: EVENTS, partition: 0 };
const PARTITIONS = [FIRST, { topic: EVENTS, partition: 1 }, { topic: TABLE, partition: 0 }];
const TOPICS = [
  { name: EVENTS, partitions: 2, replicationFactor: 3 },
  {
    name: TABLE,
    partitions: 1,
    replicationFactor: 3,
    configs: { 'cleanup.policy': 'compact', 'segment.ms': 500, 'min.cleanable.dirty.ratio': 0 },
  },
];
/** A power failure truncates this topic. It exists only in the second cluster, where no invariant forbids that. */
const FRAGILE_TOPIC = {
  name: FRAGILE,
  partitions: 1,
  replicationFactor: 1,
  configs: { flush: 'os', 'unclean.leader.election.enable': true },
};
const TEXT = { key: string, value: string };

/** The run's cluster is the source in one workload, and the target in the other. */
export const MIRROR_WORKLOADS: readonly WorkloadKind[] = [
  { name: 'mirrorSource', pausesMs: [], start: (context) => new Mirrors(context, false) },
  { name: 'mirrorTarget', pausesMs: [], start: (context) => new Mirrors(context, true) },
];

class Mirrors implements Workload {
  readonly #context: WorkloadContext;
  readonly #other: SimCluster;
  readonly #targetCluster: SimCluster;
  readonly #writer: ClientMachine;
  readonly #source: OdradekClient;
  readonly #target: OdradekClient;
  readonly #processes: MirrorMachine[];
  readonly #operator: MirrorMachine;
  readonly #hasFragile: boolean;
  readonly #loops: ActionLoop[] = [];
  #forced: Promise<Promotion> | undefined;
  #sequence = 0;
  #isStopped = false;

  constructor(context: WorkloadContext, isTarget: boolean) {
    const { world, cluster } = context;
    this.#context = context;
    this.#hasFragile = isTarget;
    this.#other = new SimCluster(world, 3, { limits: { compactionCheckMs: 500 } }, 'site');
    this.#other.startAll();
    const [source, target] = isTarget ? [this.#other, cluster] : [cluster, this.#other];
    this.#targetCluster = target;
    const losses = { onTruncated: () => {}, recoveries: () => context.recorder.recoveries };
    const clientsOf = (side: SimCluster, name: string) =>
      side === cluster
        ? new ClientMachine(world, name, side.bootstrap, losses, side.hasLogins ? CLIENT : undefined)
        : new ClientMachine(world, name, side.bootstrap);
    this.#writer = clientsOf(source, 'source-client');
    this.#source = this.#writer.client();
    this.#target = clientsOf(target, 'target-client').client();
    const machineOf = (name: string) => new MirrorMachine(context.machine(name), source, target);
    this.#processes = [machineOf('mirror-a'), machineOf('mirror-b')];
    this.#operator = machineOf('mirror-operator');
    this.#start().catch(this.#fail);
  }

  stop(): void {
    this.#isStopped = true;
    for (const loop of this.#loops) loop.stop();
  }

  waitingFor(): string[] {
    const isBusy =
      this.#loops.length === 0 || this.#loops.some((loop) => loop.isBusy) || !this.#other.isReady;
    return isBusy ? ['a client of the mirrored topics is still running'] : [];
  }

  async finalCheck(): Promise<void> {
    const [violation] = this.#context.recorder.unexpected;
    if (violation) throw violation;
    while (!(await this.#hasTopics())) await this.#writer.sleep(500);
    const { topics } = await (this.#forced ?? this.#promote(false));
    for (const at of PARTITIONS)
      await this.#checkPartition(
        at,
        topics.find(({ name }) => name === at.topic)?.endOffsets[at.partition] ?? -1,
      );
    if (this.#hasFragile) await this.#checkFragile();
    if (this.#forced) return;
    const [original, copy] = await Promise.all(
      [this.#source, this.#target].map(
        async (client) => (await client.admin().fetchOffsets(GROUP))[0]?.offset,
      ),
    );
    expectSame('group offset differs after a promotion', [`${original}`], [`${copy}`]);
    const results = await verify({ ...this.#operator.connect(), topics: [EVENTS, TABLE] });
    expectSame(
      'verify rejects a correct copy',
      [],
      results.flatMap(({ difference }) => difference ?? []),
    );
  }

  readonly #fail = (error: Error) => void this.#context.recorder.unexpected.push(error);

  async #start(): Promise<void> {
    const context = this.#context;
    const { random } = context;
    const admin = this.#source.admin();
    for (const topic of this.#hasFragile ? [...TOPICS, FRAGILE_TOPIC] : TOPICS)
      await persist(this.#writer, () => admin.createTopic({ ...topic, ifNotExists: true }));
    for (const process of this.#processes) this.#run(process);
    const repeat = (pauseMs: number, act: () => Promise<unknown>) =>
      this.#loops.push(new ActionLoop({ ...context, pauseMs }, this.#writer, async () => void (await act())));
    const producer = this.#source.producer(TEXT);
    repeat(context.pauseMs, async () => {
      await producer.sendMany(this.#records());
      const { offset } = await producer.send({ ...FIRST, value: `${this.#sequence++}` });
      await admin.alterOffsets(GROUP, [{ ...FIRST, offset: offset + 1 }]);
      if (!random.chance(0.03)) return;
      context.recorder.deletesBefore(FIRST, Math.floor(offset / 2));
      await admin.deleteRecords([{ ...FIRST, offset: Math.floor(offset / 2) }]);
    });
    for (const id of ['copied-a', 'copied-b']) repeat(context.pauseMs, () => this.#transact(id));
    const fragile = this.#source.producer(TEXT);
    if (this.#hasFragile)
      repeat(context.pauseMs, () => fragile.send({ topic: FRAGILE, value: `${this.#sequence++}` }));
    repeat(4_000, () => this.#strikeNode());
    repeat(8_000, () =>
      strikeProcess(this.#processes, random, this.#writer, (process) => this.#run(process)),
    );
    repeat(50, async () => this.#checkOffset());
    if (random.chance(0.4))
      repeat(5_000, async () => {
        if (await this.#hasTopics()) this.#forced ??= this.#promote(true);
        await this.#forced;
      });
    if (this.#isStopped) this.stop();
  }

  #run(process: MirrorMachine): void {
    const only = { include: ['copied-*'], exclude: [] };
    process.run({ topics: only, groups: only, replicationFactor: 3 }).catch(this.#fail);
  }

  #records() {
    const { random } = this.#context;
    return Array.from({ length: 6 }, () => ({
      ...random.pick(PARTITIONS),
      key: random.pick([...'abcdefgh']),
      value: random.chance(0.1) ? null : `${this.#sequence++}`,
      headers: { n: `${this.#sequence}` },
    }));
  }

  /** A few transactions stay silent for so long that the target would consider its own ones hanging. */
  async #transact(transactionalId: string): Promise<void> {
    const { random } = this.#context;
    const producer = this.#source.producer({ ...TEXT, transactionalId, transactionTimeoutMs: 30_000 });
    try {
      await producer.begin();
      await producer.sendMany(this.#records());
      await this.#writer.sleep(random.chance(0.02) ? 22_000 : random.between(0, 600));
      await (random.chance(0.3) ? producer.abort() : producer.commit());
    } finally {
      await producer.close();
    }
  }

  async #strikeNode(): Promise<void> {
    const { random } = this.#context;
    if (!(await strikeNode(this.#other, random, this.#writer))) return;
    if (!this.#hasFragile || random.chance(0.2)) return;
    // The burst often passes the copied offset before the mirror fetches again, which hides a truncation.
    const producer = this.#source.producer(TEXT);
    await producer
      .sendMany(Array.from({ length: 300 }, () => ({ topic: FRAGILE, value: `${this.#sequence++}` })))
      .finally(() => producer.close());
  }

  async #hasTopics(): Promise<boolean> {
    const [mirror] = await this.#target.admin().describeMirrors();
    return mirror?.topics.length === TOPICS.length + Number(this.#hasFragile);
  }

  #promote(isForced: boolean): Promise<Promotion> {
    return promote({
      ...this.#operator.connect(),
      ...(isForced && { source: undefined }),
      topics: [EVENTS, TABLE],
      timeoutMs: 40_000,
      requireSchemas: true,
      dropDeletedOffsets: true,
      copyTransactions: true,
    });
  }

  /** A leader has every record that was acknowledged before the metadata that it has applied. */
  #checkOffset(): void {
    for (const { node } of this.#targetCluster.nodes) {
      const topicId = node?.store.image.topicIds.get(EVENTS) ?? '';
      const { led, log } = node?.replicas.partition(topicId, 0) ?? {};
      const { offset = 0 } = node?.store.image.groups.get(GROUP)?.offsets.get(topicId)?.get(0) ?? {};
      if (led && log && offset > log.logEndOffset)
        throw new InvariantViolation('group offset past the copy', `${offset} > ${log.logEndOffset}`);
    }
  }

  async #checkPartition(at: typeof FIRST, promotedOffset: number): Promise<void> {
    const { offset } = await this.#target.producer(TEXT).send({ ...at, key: 'new', value: 'new' });
    const startOf = async (client: OdradekClient) =>
      (await client.admin().listOffsets([at], 'earliest'))[0]?.offset ?? 0;
    const startOffset = await startOf(this.#source);
    for (const isCommitted of [false, true]) {
      const [all, copied] = await Promise.all([
        this.#read(this.#source, at, isCommitted),
        this.#read(this.#target, at, isCommitted),
      ]);
      expectSame(
        'records past the promoted offset',
        [`${offset}`],
        copied.filter((each) => each.offset >= promotedOffset).map((each) => `${each.offset}`),
      );
      const copy = copied.slice(0, -1).filter((each) => !this.#forced || each.offset >= startOffset);
      const has = new Set(copy.map((each) => each.offset));
      // A forced promotion loses the end of the log, and aborts transactions that the source went on to commit.
      const original = this.#forced
        ? all.filter((each) => (isCommitted ? has.has(each.offset) : each.offset < promotedOffset))
        : all;
      if (at.topic === EVENTS)
        expectSame('the copy differs from the source', original.map(textOf), copy.map(textOf));
      else if (isCommitted && !this.#forced)
        expectSame('the copied table differs from the source', newestOf(original), newestOf(copy));
    }
  }

  async #checkFragile(): Promise<void> {
    for (;;) {
      await this.#writer.sleep(3_000);
      const status = (await this.#target.admin().describeMirrors())[0]?.topics.find(
        ({ name }) => name === FRAGILE,
      );
      if (status?.state === 'stopped')
        return this.#context.coverage.note('situation', 'the source of a mirror loses copied records');
      if (status?.state === 'mirroring' && status.lagSeconds < 3) break;
    }
    const read = async (client: OdradekClient) =>
      (await this.#read(client, { topic: FRAGILE, partition: 0 }, false)).map(textOf);
    expectSame(
      'a truncation of the source went unnoticed',
      await read(this.#source),
      await read(this.#target),
    );
  }

  async #read(client: OdradekClient, at: typeof FIRST, isCommitted: boolean): Promise<Copied[]> {
    const { world } = this.#context;
    const [end] = await client.admin().listOffsets([at], 'latest');
    const consumer = client.consumer({
      ...TEXT,
      autoOffsetReset: 'earliest',
      isolationLevel: isCommitted ? 'read_committed' : 'read_uncommitted',
    });
    await consumer.assign([at]);
    const records: Copied[] = [];
    for (
      const deadlineMs = world.nowMs + 35_000;
      (await consumer.position(at)) < (end?.offset ?? 0);
      records.push(...(await consumer.poll(100)))
    )
      if (world.nowMs > deadlineMs)
        throw new Stuck(`a transaction stays open in ${at.topic}-${at.partition}`);
    await consumer.close();
    return records;
  }
}

interface Copied {
  readonly offset: number;
  readonly timestamp: number;
  readonly key: string | null;
  readonly value: string | null;
  readonly headers: unknown;
}

const textOf = ({ offset, timestamp, key, value, headers }: Copied) =>
  JSON.stringify([offset, timestamp, key, value, headers]);

const newestOf = (records: readonly Copied[]) =>
  [...new Map(records.map((record) => [record.key, textOf(record)])).values()].sort();

function expectSame(rule: string, expected: readonly string[], actual: readonly string[]): void {
  for (let i = 0; i < Math.max(expected.length, actual.length); i++)
    if (expected[i] !== actual[i])
      throw new InvariantViolation(rule, `expected ${expected[i]}, found ${actual[i]}`);
}
