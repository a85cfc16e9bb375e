/**
 * Saves the records that a rewind is about to remove in a side topic, from which `odradek consume` exports them. That
 * topic is also the only record of progress, so a repeated command saves nothing twice.
 */

import { loadCodec } from '../../core/protocol/codecs/compression.ts';
import { ERROR_CODE, KafkaError } from '../../core/protocol/errors/errors.ts';
import { CreateTopics } from '../../core/protocol/messages/create-topics.ts';
import { Produce } from '../../core/protocol/messages/produce.ts';
import { AbortedBatches } from '../../core/protocol/reading/aborted-batches.ts';
import { ATTRIBUTE, compressionOf, lastOffsetOf } from '../../core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../core/protocol/records/record-batch-builder.ts';
import { iterateRecords, type RecordData } from '../../core/protocol/records/record-decoder.ts';
import { DIVERGED_PREFIX } from '../protocol/messages/rewind.ts';
import { batchesOf } from './batches.ts';
import { MirrorError, type PartitionName, type RemoteCluster, succeeded } from './remote-cluster.ts';

const SAVED_BYTES_DEFAULT = 2 ** 30;

/** The offsets of one partition that are removed. */
export interface Tail {
  readonly at: PartitionName;
  readonly fromOffset: number;
  readonly endOffset: number;
}

export interface SaveOptions {
  /** The most bytes of keys, values and headers that are saved. */
  readonly savedBytesMax?: number | undefined;
  /** Removes the records beyond that limit, instead of failing. */
  readonly discardsUnsaved?: boolean | undefined;
  readonly isDryRun?: boolean;
}

export interface SavedRecords {
  /** The side topic, or null if no record was saved. */
  readonly topic: string | null;
  /** The number of saved records, by the name of their topic. */
  readonly counts: Readonly<Record<string, number>>;
  /** The topics that have further records beyond the limit. */
  readonly unsaved: readonly string[];
}

type TailRecord = RecordData & { readonly isUndecided: boolean };

const HEADER = {
  topic: '__diverged.topic',
  partition: '__diverged.partition',
  offset: '__diverged.offset',
  timestamp: '__diverged.timestamp',
  /** `true` if the record's transaction had not ended, or an earlier one had not. */
  undecided: '__diverged.undecided',
} as const;
const CONFIGS = {
  'retention.ms': 30 * 86_400_000,
  'retention.bytes': -1,
  'cleanup.policy': 'delete',
  'max.message.bytes': 2 ** 27,
};
const BATCH_BYTES = 512 * 1024;
const TIMEOUT_MS = 10_000;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Returns the name of the side topic for the failover at `timeMs`. */
export const divergedTopicOf = (mirror: string, timeMs: number): string =>
  `${DIVERGED_PREFIX}${mirror}.${new Date(timeMs).toISOString().replace(/[-:]/g, '')}`;

/**
 * Saves the tails, except for aborted records, and creates the side topic if there are any. A dry run only counts them.
 * @throws MirrorError if they exceed the limit
 */
export function saveTails(
  cluster: RemoteCluster,
  topic: string,
  tails: readonly Tail[],
  options: SaveOptions,
): Promise<SavedRecords> {
  const { savedBytesMax = SAVED_BYTES_DEFAULT, discardsUnsaved, isDryRun } = options;
  return cluster.retry(async () => {
    const side = new SideTopic(cluster, topic, isDryRun ?? false);
    await side.load();
    const unsaved = new Set<string>();
    for (const { at, fromOffset, endOffset } of tails)
      for await (const record of recordsIn(
        cluster,
        at,
        Math.max(fromOffset, side.nextOffsetOf(at)),
        endOffset,
      )) {
        if (side.bytes + bytesOf(record) > savedBytesMax) {
          unsaved.add(at.topic);
          break;
        }
        await side.add(at, record);
      }
    await side.flush();
    if (unsaved.size > 0 && !discardsUnsaved && !isDryRun)
      throw new MirrorError(
        `nothing was removed, because the records beyond the cut exceed --save-limit (${savedBytesMax / 2 ** 20} MiB) in ${[...unsaved].slice(0, 5).join(', ')}; run the command again with a higher limit, or with --discard-unsaved`,
      );
    return {
      topic: side.counts.size > 0 ? topic : null,
      counts: Object.fromEntries(side.counts),
      unsaved: [...unsaved],
    };
  });
}

class SideTopic {
  readonly counts = new Map<string, number>();
  bytes = 0;
  readonly #cluster: RemoteCluster;
  readonly #name: string;
  readonly #isDryRun: boolean;
  readonly #nextOffsets = new Map<string, number>();
  #batch = new RecordBatchBuilder({ sizeBytesMax: BATCH_BYTES });
  #endOffset = 0;

  constructor(cluster: RemoteCluster, name: string, isDryRun: boolean) {
    this.#cluster = cluster;
    this.#name = name;
    this.#isDryRun = isDryRun;
  }

  get #at(): PartitionName | undefined {
    const topicId = this.#cluster.topics.get(this.#name)?.topicId;
    return topicId === undefined ? undefined : { topic: this.#name, topicId, partition: 0 };
  }

  /** Reads what earlier attempts have saved. */
  async load(): Promise<void> {
    const at = this.#at;
    if (!at) return;
    const startOffset = await this.#cluster.offsetOf(at, 'start');
    this.#endOffset = await this.#cluster.offsetOf(at, 'end');
    for await (const record of recordsIn(this.#cluster, at, startOffset, this.#endOffset)) {
      const own = record.headers.findLastIndex(({ key }) => key === HEADER.topic);
      const [topic = '', partition, offset] = record.headers
        .slice(own)
        .map(({ value }) => decoder.decode(value ?? undefined));
      this.#note(
        { topic, partition: Number(partition) },
        { ...record, offset: Number(offset), headers: record.headers.slice(0, own) },
      );
    }
  }

  nextOffsetOf({ topic, partition }: PartitionName): number {
    return this.#nextOffsets.get(`${topic} ${partition}`) ?? 0;
  }

  async add(from: PartitionName, record: TailRecord): Promise<void> {
    this.#note(from, record);
    if (this.#isDryRun) return;
    const added = [
      [HEADER.topic, from.topic],
      [HEADER.partition, from.partition],
      [HEADER.offset, record.offset],
      [HEADER.timestamp, record.timestamp],
      ...(record.isUndecided ? [[HEADER.undecided, true] as const] : []),
    ] as const;
    const saved = {
      ...record,
      // Retention counts from now, however old the record is.
      timestamp: Math.floor(this.#cluster.runtime.clock.wallMs()),
      headers: [
        ...record.headers,
        ...added.map(([key, value]) => ({ key, value: encoder.encode(`${value}`) })),
      ],
    };
    if (this.#batch.tryAppend(saved)) return;
    await this.flush();
    this.#batch.tryAppend(saved);
  }

  async flush(): Promise<void> {
    const batch = this.#batch;
    if (batch.count === 0) return;
    this.#batch = new RecordBatchBuilder({ sizeBytesMax: BATCH_BYTES });
    const at = this.#at ?? (await this.#create());
    const { responses } = await this.#cluster.send(this.#cluster.leaderOf(at).leaderId, Produce, {
      transactionalId: null,
      acks: -1,
      timeoutMs: TIMEOUT_MS,
      topicData: [
        {
          topicId: at.topicId,
          partitionData: [{ index: 0, records: [batch.build()], expectedEndOffset: this.#endOffset }],
        },
      ],
    });
    const result = responses[0]?.partitionResponses[0];
    // An earlier attempt, or another command, has appended since `load`. The retry reads those records.
    if (!result || result.errorCode === ERROR_CODE.END_OFFSET_CHANGED)
      throw new KafkaError('OFFSET_NOT_AVAILABLE', `another command is writing to ${this.#name}`);
    succeeded(result);
    this.#endOffset += batch.count;
  }

  #note({ topic, partition }: Omit<PartitionName, 'topicId'>, record: RecordData): void {
    this.#nextOffsets.set(`${topic} ${partition}`, record.offset + 1);
    this.counts.set(topic, (this.counts.get(topic) ?? 0) + 1);
    this.bytes += bytesOf(record);
  }

  async #create(replicationFactor = Math.min(this.#cluster.nodeIds.length, 3)): Promise<PartitionName> {
    const configs = Object.entries(CONFIGS).map(([name, value]) => ({ name, value: `${value}` }));
    const { topics } = await this.#cluster.sendAny(CreateTopics, {
      topics: [{ name: this.#name, numPartitions: 1, replicationFactor, assignments: [], configs }],
      timeoutMs: TIMEOUT_MS,
      validateOnly: false,
    });
    // A node may be down or cordoned during a failover, even if the metadata lists it.
    if (topics[0]?.errorCode === ERROR_CODE.INVALID_REPLICATION_FACTOR && replicationFactor > 1)
      return this.#create(replicationFactor - 1);
    for (const topic of topics) if (topic.errorCode !== ERROR_CODE.TOPIC_ALREADY_EXISTS) succeeded(topic);
    await this.#cluster.refresh();
    const at = this.#at;
    if (!at) throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `${this.#name} is not listed yet`);
    return at;
  }
}

const bytesOf = ({ key, value, headers }: RecordData): number =>
  headers.reduce(
    (sum, header) => sum + header.key.length + (header.value?.length ?? 0),
    // An empty record takes space too.
    1 + (key?.length ?? 0) + (value?.length ?? 0),
  );

/** Yields the records in a range of offsets. Below the last stable offset, it omits the aborted ones. */
async function* recordsIn(
  cluster: RemoteCluster,
  at: PartitionName,
  fromOffset: number,
  endOffset: number,
): AsyncGenerator<TailRecord> {
  for (let offset = fromOffset, isCommitted = true; offset < endOffset;) {
    const fetched = succeeded(await cluster.fetchOne({ ...at, offset, lastEpoch: -1 }, { isCommitted }));
    const aborted = new AbortedBatches(fetched.abortedTransactions ?? []);
    const before = offset;
    for (const { batch, header } of batchesOf(fetched.records)) {
      offset = lastOffsetOf(header) + 1;
      if (aborted.has(header) || (header.attributes & ATTRIBUTE.control) !== 0) continue;
      const isUndecided = !isCommitted && (header.attributes & ATTRIBUTE.transactional) !== 0;
      await loadCodec(compressionOf(batch));
      for (const record of iterateRecords(batch))
        if (record.offset >= before && record.offset < endOffset) yield { ...record, isUndecided };
    }
    if (offset > before) continue;
    if (!isCommitted || fetched.highWatermark <= offset)
      throw new KafkaError(
        'OFFSET_NOT_AVAILABLE',
        `${at.topic}-${at.partition} has not replicated offset ${offset}`,
      );
    isCommitted = false;
  }
}
