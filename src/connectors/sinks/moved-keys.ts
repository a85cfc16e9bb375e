/**
 * Keeps a sink from bringing back a deleted key. Adding partitions moves keys, so a key's tombstone and its older value
 * can be in different partitions, which are read in any order and by different processes. Before a sink applies a value
 * that is outside the current partition of its key, it therefore reads the later tombstones of the whole topic.
 */

import type { Consumer, Odradek } from '../../client/node.ts';
import { hasCode } from '../../core/client/fitted-send.ts';
import type { PolledRecord } from '../../core/client/task-loop.ts';
import type { Logger } from '../../core/platform/ports.ts';
import { nodeClock } from '../../core/platform/time/clock.ts';
import { partitionOfKey } from '../../core/protocol/keys/murmur2.ts';
import { isNewer, type RecordPlace } from '../../core/protocol/keys/newest-record.ts';

const TOMBSTONES_MAX = 500_000;
/** The tombstones and the config of a topic are forgotten once no record has needed them for this long. */
const UNUSED_MS = 60_000;
/** Only the process that gets a new partition learns of it from the group. */
const METADATA_AGE_MS_MAX = 5_000;

interface Scan {
  /** Undefined if the topic lacks `keep.tombstones`. */
  readonly reader: Promise<TombstoneReader | undefined>;
  usedAtMs: number;
}

export class MovedKeys {
  readonly #client: Odradek;
  readonly #logger: Logger;
  readonly #scans = new Map<string, Scan>();
  readonly #warnedTopics = new Set<string>();
  #refreshAtMs = 0;

  constructor(client: Odradek, logger: Logger) {
    this.#client = client;
    this.#logger = logger;
  }

  /** Returns those records of one partition whose key has a newer tombstone in another. */
  async deletedAmong(topicId: string, records: readonly PolledRecord[]): Promise<PolledRecord[]> {
    const topic = records[0]?.topic ?? '';
    const partitions = records.length > 0 ? this.#partitionCountOf(topic) : 1;
    if (partitions === 1) return [];
    const moved = records.filter(
      ({ key, value, partition }) => key && value && partitionOfKey(key, partitions) !== partition,
    );
    if (moved.length === 0) return [];
    const id = `${topicId}/${partitions}`;
    const scan = this.#scans.get(id) ?? { reader: this.#open(topic, partitions), usedAtMs: 0 };
    this.#scans.set(id, scan);
    try {
      return (await (await scan.reader)?.deletedAmong(moved)) ?? [];
    } catch (error) {
      await this.#close(id, scan);
      throw error;
    } finally {
      scan.usedAtMs = nodeClock.monotonicMs();
    }
  }

  /** Must not overlap with `deletedAmong`. */
  async closeUnused(beforeMs = nodeClock.monotonicMs() - UNUSED_MS): Promise<void> {
    for (const [id, scan] of this.#scans) if (scan.usedAtMs < beforeMs) await this.#close(id, scan);
  }

  #partitionCountOf(topic: string): number {
    const cluster = this.#client.internalCluster();
    if (nodeClock.monotonicMs() >= this.#refreshAtMs) {
      this.#refreshAtMs = nodeClock.monotonicMs() + METADATA_AGE_MS_MAX;
      cluster.requestUpdate();
    }
    return cluster.metadata.topic(topic)?.partitions.length ?? 1;
  }

  async #close(id: string, scan: Scan): Promise<void> {
    if (this.#scans.get(id) === scan) this.#scans.delete(id);
    await scan.reader.then((reader) => reader?.close()).catch(() => {});
  }

  /** Without `keep.tombstones`, the producer may merely have another partitioner, which must not cost a second read. */
  async #open(topic: string, partitions: number): Promise<TombstoneReader | undefined> {
    try {
      const configs = await this.#client.admin().describeConfigs({ topic });
      if (!configs.some(({ name, value }) => name === 'keep.tombstones' && value === 'true')) {
        this.#warnOnce(topic);
        return undefined;
      }
    } catch (error) {
      if (!hasCode(error, ['TOPIC_AUTHORIZATION_FAILED'])) throw error;
    }
    const consumer = this.#client.consumer({ isolationLevel: 'read_committed', autoOffsetReset: 'earliest' });
    return new TombstoneReader(consumer, topic, partitions, this.#logger);
  }

  #warnOnce(topic: string): void {
    if (this.#warnedTopics.has(topic)) return;
    this.#warnedTopics.add(topic);
    this.#logger.warn(
      { topic },
      'The topic has keys outside their default partition. If partitions were added, or producers use different partitioners, deleted keys can reappear in the destination. To prevent that, set keep.tombstones=true on the topic, and restart the sink',
    );
  }
}

/** The newest tombstone of each key of a topic, from some time on. */
class TombstoneReader {
  readonly #consumer: Consumer<Uint8Array, Uint8Array>;
  readonly #topic: string;
  readonly #partitions: number;
  readonly #logger: Logger;
  readonly #tombstones = new Map<string, RecordPlace>();
  #fromMs = Number.POSITIVE_INFINITY;
  #isFull = false;
  /** Serializes the reads, because the partitions of a sink are processed concurrently. */
  #reading: Promise<void> = Promise.resolve();

  constructor(consumer: Consumer<Uint8Array, Uint8Array>, topic: string, partitions: number, logger: Logger) {
    this.#consumer = consumer;
    this.#topic = topic;
    this.#partitions = partitions;
    this.#logger = logger;
  }

  async deletedAmong(records: readonly PolledRecord[]): Promise<PolledRecord[]> {
    const oldestMs = records.reduce((oldest, { timestamp }) => Math.min(oldest, timestamp), Infinity);
    this.#reading = this.#reading.then(() => this.#readFrom(Math.max(0, oldestMs)));
    await this.#reading;
    return records.filter((record) => {
      const tombstone = record.key && this.#tombstones.get(textOf(record.key));
      return tombstone && tombstone.partition !== record.partition && isNewer(tombstone, record);
    });
  }

  close(): Promise<void> {
    return this.#consumer.close();
  }

  async #readFrom(timestampMs: number): Promise<void> {
    if (timestampMs < this.#fromMs) await this.#seekBefore(timestampMs);
    for await (const { key, value, partition, offset, timestamp } of this.#consumer.untilEnd())
      if (key && !value) this.#remember(textOf(key), { partition, offset, timestamp });
  }

  /** It goes back twice as far as required, so that older and older records cause only a few more reads. */
  async #seekBefore(timestampMs: number): Promise<void> {
    const all = Array.from({ length: this.#partitions }, (_, partition) => ({
      topic: this.#topic,
      partition,
    }));
    this.#fromMs = Math.max(0, timestampMs - Math.ceil(Math.max(0, nodeClock.wallMs() - timestampMs)));
    await this.#consumer.assign(all);
    await this.#consumer.seekToEnd(all);
    // The ends are known before the times are looked up, so that no tombstone can arrive in between.
    await Promise.all(all.map((each) => this.#consumer.position(each)));
    const found = await this.#consumer.offsetsForTimes(
      all.map((each) => ({ ...each, timestamp: this.#fromMs })),
    );
    for (const [index, each] of all.entries()) {
      const offset = found[index]?.offset;
      if (offset !== undefined) this.#consumer.seek({ ...each, offset });
    }
  }

  #remember(key: string, tombstone: RecordPlace): void {
    const known = this.#tombstones.get(key);
    if (known ? isNewer(tombstone, known) : this.#tombstones.size < TOMBSTONES_MAX) {
      this.#tombstones.set(key, tombstone);
    } else if (!known && !this.#isFull) {
      this.#isFull = true;
      this.#logger.warn(
        { topic: this.#topic, tombstones: TOMBSTONES_MAX },
        'The topic has more deleted keys than the sink can remember. If partitions were added, the others can reappear in the destination; write the current rows to a new topic',
      );
    }
  }
}

const textOf = (key: Uint8Array): string => Buffer.from(key).toString('latin1');
