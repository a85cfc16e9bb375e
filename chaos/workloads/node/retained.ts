/**
 * Creates data that only expires by time, and then leaves it alone: tombstones, idle producers, committed offsets and
 * job results. Reports what goes missing to the history checker, with its true age.
 */

import '../../../src/queues/client/admin/queues.ts';
import '../../../src/queues/client/engine.ts';
import {
  RECORD_BATCH_HEADER_BYTES,
  readBatchHeader,
  splitBatches,
} from '../../../src/core/protocol/records/record-batch.ts';
import { decodeRecords } from '../../../src/core/protocol/records/record-decoder.ts';
import type { PartitionLog } from '../../../src/core/storage/log/partition-log.ts';
import type { Missing } from '../../checker/history.ts';
import type { SimDisk } from '../../sim/disk.ts';
import { ActionLoop } from '../action-loop.ts';
import { persist } from '../queues/queue-run.ts';
import { SideTopic } from '../side-topic.ts';
import { type Part, together, type WorkloadContext, type WorkloadKind } from '../workload.ts';

const TOPIC = 'retained';
const DAY_MS = 86_400_000;
/** The default retention of each kind of data. */
const RETENTION_MS: Record<Missing['what'], number> = {
  tombstone: DAY_MS,
  producer: DAY_MS,
  'committed offset': 7 * DAY_MS,
  'job result': DAY_MS,
};
/** The `erasureDeadlineMs` of the nodes, unless the run checks erasure. It shortens none of these defaults. */
export const LONG_ERASURE_DEADLINE_MS = 7 * DAY_MS;
/** The number of groups, of jobs and of producers at the start. */
const FIRST_ITEMS = 3;
const READ_BYTES = 1_000_000;
const MAGIC_POSITION = 16;

export const retained: WorkloadKind = {
  name: 'retained',
  pausesMs: [],
  start(context) {
    const isDefaultShortened = context.cluster.config.erasureDeadlineMs !== LONG_ERASURE_DEADLINE_MS;
    const configs = {
      'cleanup.policy': 'compact',
      'segment.bytes': '1024',
      'min.cleanable.dirty.ratio': '0.1',
      ...(isDefaultShortened && { 'delete.retention.ms': `${RETENTION_MS.tombstone}` }),
    };
    return together([
      new SideTopic(context, { name: TOPIC, partitions: 1, replicationFactor: 3, configs }, () => [
        tombstones(context),
        producers(context),
        offsets(context),
      ]),
      jobResults(context),
    ]);
  },
};

/** Remembers when each item of one kind was created. */
class Items {
  readonly #context: WorkloadContext;
  readonly #what: Missing['what'];
  readonly #createdMs = new Map<string, number>();

  constructor(context: WorkloadContext, what: Missing['what']) {
    this.#context = context;
    this.#what = what;
  }

  get names(): string[] {
    return [...this.#createdMs.keys()];
  }

  /** Further items are created while a clock is behind, because they would seem old if that clock dated them. */
  get isComplete(): boolean {
    const isBehind = this.#context.cluster.nodes.some(({ machine }) => machine.wallOffsetMs < 0);
    return this.#createdMs.size >= FIRST_ITEMS && !isBehind;
  }

  add(name: string): void {
    this.#createdMs.set(name, this.#context.world.nowMs);
  }

  /** Reports an item once. */
  onMissing(name: string, where = ''): void {
    const { recorder, world } = this.#context;
    const what = this.#what;
    const ageMs = world.nowMs - (this.#createdMs.get(name) ?? 0);
    this.#createdMs.delete(name);
    recorder.add({ type: 'missing', what, name: name + where, ageMs, retentionMs: RETENTION_MS[what] });
  }
}

function repeating(context: WorkloadContext, name: string, act: (count: number) => Promise<void>): Part {
  let count = 0;
  const own = { ...context, random: context.random.fork(name) };
  const loop = new ActionLoop(own, context.machine(TOPIC), () => act(count++));
  return { stop: () => loop.stop(), waitingFor: () => (loop.isBusy ? [`${name} wait for a response`] : []) };
}

/** Returns the open, valid logs of the topic. */
function replicas({
  cluster,
  image,
}: WorkloadContext): { readonly id: number; readonly log: PartitionLog }[] {
  const topicId = image().topicByName(TOPIC)?.id ?? '';
  return cluster.nodes.flatMap(({ id, node }) => {
    const log = node?.logs.get(topicId, 0);
    return log && !log.failed ? { id, log } : [];
  });
}

function tombstones(context: WorkloadContext): Part {
  const items = new Items(context, 'tombstone');
  const client = context.machine(TOPIC).client();
  let producer = client.producer();
  const writing = repeating(context, 'tombstones', async (count) => {
    // The earlier producers stay idle.
    if (count > 0 && count < FIRST_ITEMS) producer = client.producer();
    const key = `deleted-${count}`;
    // The large value fills the segment, so that compaction reaches the tombstones.
    await Promise.all([
      producer.send({ topic: TOPIC, key, value: null }),
      producer.send({ topic: TOPIC, key: 'filler', value: 'x'.repeat(500) }),
    ]);
    items.add(key);
  });
  return {
    ...writing,
    async finalCheck() {
      for (const { id, log } of replicas(context)) {
        const keys = await keysIn(log);
        for (const key of items.names) if (!keys.has(key)) items.onMissing(key, ` on node ${id}`);
      }
    },
  };
}

async function keysIn(log: PartitionLog): Promise<Set<string>> {
  const keys = new Set<string>();
  for (let offset = log.logStartOffset; offset < log.highWatermark;) {
    const { records, nextOffset } = await log.read(offset, READ_BYTES, log.highWatermark);
    for (const { key } of records.flatMap(splitBatches).flatMap((batch) => decodeRecords(batch)))
      keys.add(new TextDecoder().decode(key ?? undefined));
    offset = nextOffset;
  }
  return keys;
}

/** A restart can rebuild a producer's state from the log, so the replicas are checked throughout the run. */
function producers(context: WorkloadContext): Part {
  const items = new Items(context, 'producer');
  /** The offset of each producer's last committed batch. Compaction may remove the earlier ones before a replica copies them. */
  const written = new Map<string, number>();
  return repeating(context, 'producers', async () => {
    for (const { log } of replicas(context))
      for (const { producerId, batches } of log.producers()) {
        const batch = batches.findLast(({ lastOffset }) => lastOffset < log.highWatermark);
        if (!batch) continue;
        const name = `${producerId}`;
        if (!written.has(name)) items.add(name);
        written.set(name, Math.max(batch.lastOffset, written.get(name) ?? 0));
      }
    for (const { id, log } of replicas(context))
      for (const name of items.names) {
        if (log.producer(Number(name))) continue;
        const { disk } = context.cluster.member(id).machine;
        if ((written.get(name) ?? 0) < log.highWatermark || hasRecordsOf(Number(name), log, disk))
          items.onMissing(name, ` on node ${id}`);
      }
  });
}

/** True if a log's files have committed records of a producer. Reads without time passing, so the log cannot change. */
function hasRecordsOf(producerId: number, log: PartitionLog, disk: SimDisk): boolean {
  if (disk.isRotten) return false;
  for (const name of disk.peekDurableNames(log.directory).filter((each) => each.endsWith('.log'))) {
    const bytes = disk.peek(`${log.directory}/${name}`) ?? new Uint8Array();
    // Padding or a torn write may follow the last batch.
    for (let at = 0; at + RECORD_BATCH_HEADER_BYTES <= bytes.length && bytes[at + MAGIC_POSITION] === 2;) {
      const header = readBatchHeader(bytes, at);
      if (header.baseOffset >= log.highWatermark) break;
      const isLive = header.recordCount > 0 && header.baseOffset >= log.logStartOffset;
      if (isLive && header.producerId === producerId) return true;
      at += header.sizeBytes;
    }
  }
  return false;
}

function offsets(context: WorkloadContext): Part {
  const items = new Items(context, 'committed offset');
  const machine = context.machine(TOPIC);
  const admin = machine.client().admin({ timeoutMs: 5000 });
  const committing = repeating(context, 'offset commits', async (count) => {
    if (items.isComplete) return;
    await admin.alterOffsets(`idle-${count}`, [{ topic: TOPIC, partition: 0, offset: 0 }]);
    items.add(`idle-${count}`);
  });
  return {
    ...committing,
    async finalCheck() {
      for (const group of items.names)
        if ((await persist(machine, () => admin.fetchOffsets(group))).length === 0) items.onMissing(group);
    },
  };
}

function jobResults(context: WorkloadContext): Part {
  const items = new Items(context, 'job result');
  const machine = context.machine(TOPIC);
  const queue = machine
    .client()
    .queue<string, string>('retained-jobs', { partitions: 1, replicationFactor: 3 });
  queue.work(({ value }) => value);
  let pending: string | undefined;
  const adding = repeating(context, 'jobs', async (count) => {
    if (items.isComplete && pending === undefined) return;
    pending ??= (await queue.add('result', { jobId: `job-${count}` })).id;
    if ((await queue.getJob(pending))?.result === undefined) return;
    items.add(pending);
    pending = undefined;
  });
  return {
    ...adding,
    async finalCheck() {
      for (const id of items.names)
        if ((await persist(machine, () => queue.getJob(id)))?.result === undefined) items.onMissing(id);
    },
  };
}
