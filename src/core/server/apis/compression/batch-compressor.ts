/**
 * Converts produced batches to the codec of their topic's `compression.type`.
 *
 * Topics take turns on a worker thread. A batch cannot be interrupted, so slow levels have a second thread. While a
 * topic has a batch in a queue, its other batches wait behind that one, even if they need no conversion.
 */

import type { TopicImage } from '../../../cluster/metadata/image.ts';
import type { TopicCompression } from '../../../cluster/metadata/topic-config.ts';
import { boundedLogger } from '../../../platform/logging/bounded-logger.ts';
import { silentMeter } from '../../../platform/metrics/silent-meter.ts';
import type { BackgroundThread, Clock, Logger, Meter } from '../../../platform/ports.ts';
import { COMPRESSION, DECOMPRESSED_BYTES_MAX, loadCodec } from '../../../protocol/codecs/compression.ts';
import type { Decompressor } from '../../../protocol/codecs/decompression.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { compressionOf, RECORD_BATCH_HEADER_BYTES } from '../../../protocol/records/record-batch.ts';
import { HTTP_STATE_TOPICS } from '../../../protocol/topics/internal-topics.ts';
import { BROKER_METRICS } from '../metrics.ts';
import { sharedOnce } from '../validation/decompression-limiter.ts';
import { plainRecordsOf, withRecords } from './batch-rewrite.ts';
import { TurnQueue } from './turn-queue.ts';
import { type CompressionJob, compressAll, withOwnBuffer } from './work.ts';

/** The uncompressed bytes that may wait. It is seconds of work for gzip, and twice the largest batch. */
const QUEUE_BYTES_MAX = 2 * DECOMPRESSED_BYTES_MAX;
/** A full queue still admits the topics that hold less than this share of it, up to `OVERFLOW_FACTOR` times its size. */
const LIGHT_TOPIC_SHARE = 1 / 128;
const OVERFLOW_FACTOR = 1.5;

type Pace = 'fast' | 'slow';

/** Above these levels, a batch of 1 MiB can take from 100 ms to over a second. */
const paceOf = ({ codec, level }: TopicCompression): Pace =>
  (level ?? 0) > (codec === COMPRESSION.zstd ? 9 : 6) && codec !== COMPRESSION.lz4 ? 'slow' : 'fast';

export interface BatchCompressorOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  /** If omitted, as in simulations, batches are compressed on the event loop. */
  readonly startThread?: (() => BackgroundThread) | undefined;
  readonly queueBytesMax?: number;
  featureLevel(): number;
}

export interface SentBatch {
  readonly topic: TopicImage;
  /** Undefined if the batch will be rejected anyway, and only has to keep its place. */
  readonly bytes: Uint8Array | undefined;
  readonly decompressor: Decompressor;
}

export interface Conversion {
  /** The batch to append. If absent, the batch stays as it was sent. */
  readonly bytes?: Uint8Array;
  /** Gives the log the records without decompressing them again. */
  readonly decompressor: Decompressor;
  readonly rejection?: KafkaError;
}

interface Pending {
  readonly topic: TopicImage;
  readonly sent: Uint8Array;
  readonly job: CompressionJob;
}

interface Entry {
  readonly work: Pending | Conversion;
  /** The uncompressed bytes that the entry keeps in memory. */
  readonly heldBytes: number;
  resume(conversion: Conversion): void;
}

export class BatchCompressor {
  readonly #options: BatchCompressorOptions;
  readonly #logger: Logger;
  readonly #meter: Meter;
  readonly #queues: Record<Pace, TurnQueue<Entry>>;
  /** The ids of the topics that have had a batch rejected since the queue became full. */
  readonly #rejected = new Set<string>();
  #heldBytes = 0;
  #isFull = false;
  #startThread: BatchCompressorOptions['startThread'];
  readonly #threads = new Map<Pace, BackgroundThread>();

  constructor(options: BatchCompressorOptions) {
    this.#options = options;
    this.#logger = boundedLogger(options.logger, options.clock);
    this.#meter = options.meter ?? silentMeter;
    this.#startThread = options.startThread;
    const queueFor = (pace: Pace) =>
      new TurnQueue<Entry>(options.clock, (entries) => this.#finish(pace, entries));
    this.#queues = { fast: queueFor('fast'), slow: queueFor('slow') };
    this.#meter.onScrape((sample) => sample(BROKER_METRICS.compressionQueueBytes, this.#heldBytes));
  }

  /** True if a batch must go through `admit`. */
  concerns({ id, config }: TopicImage): boolean {
    return config.compression !== undefined || this.#queueOf(id) !== undefined;
  }

  /** Converts a batch and calls `append` exactly once, either immediately or after the earlier batches of its topic. */
  admit<Result>(
    batch: SentBatch,
    append: (conversion: Conversion) => Result | Promise<Result>,
  ): Result | Promise<Result> {
    const topicId = batch.topic.id;
    const { work, heldBytes } = this.#prepare(batch);
    let queue = this.#queueOf(topicId);
    if ('job' in work) queue ??= this.#queues[paceOf(work.job)];
    else if (!queue) return append(work);
    return new Promise((resolve, reject) => {
      // The append is synchronous, so that no batch that arrives after this one has left the queue can overtake it.
      const resume = (conversion: Conversion) => {
        try {
          resolve(append(conversion));
        } catch (error) {
          reject(error);
        }
      };
      this.#heldBytes += heldBytes;
      queue.push(topicId, { work, heldBytes, resume });
    });
  }

  close(): void {
    this.#startThread = undefined;
    for (const thread of this.#threads.values()) thread.end();
    this.#threads.clear();
  }

  /** Returns the queue with the unfinished batches of a topic. The topic stays there even if its level changes. */
  #queueOf(topicId: string): TurnQueue<Entry> | undefined {
    const { fast, slow } = this.#queues;
    if (fast.has(topicId)) return fast;
    return slow.has(topicId) ? slow : undefined;
  }

  /** Nodes read their own topics record by record, which compression would only slow down. */
  #targetOf({ name, config }: TopicImage): TopicCompression | undefined {
    if (config.holdsJobCopies || HTTP_STATE_TOPICS.includes(name)) return undefined;
    return this.#options.featureLevel() >= FEATURE_LEVEL.topicCompression ? config.compression : undefined;
  }

  #prepare({ topic, bytes: sent, decompressor: budget }: SentBatch): Pick<Entry, 'work' | 'heldBytes'> {
    const target = this.#targetOf(topic);
    // The log rejects a batch that is too large as it was sent, like Kafka.
    const isValidSize =
      sent !== undefined &&
      sent.length >= RECORD_BATCH_HEADER_BYTES &&
      sent.length <= topic.config.maxMessageBytes;
    if (!target || !isValidSize || compressionOf(sent) === target.codec)
      return { work: { decompressor: budget }, heldBytes: 0 };
    if (this.#hasNoRoom(topic.id))
      return { work: { decompressor: budget, rejection: this.#overload() }, heldBytes: 0 };
    const decompressor = sharedOnce(budget);
    const records = plainRecordsOf(sent, decompressor);
    if (!records) return { work: { decompressor }, heldBytes: 0 };
    const pending = { topic, sent, job: { ...target, records } };
    const heldBytes = records.length;
    if (target.codec === COMPRESSION.none) return { work: this.#converted(pending, records), heldBytes };
    // No reader would decompress that much.
    if (records.length > DECOMPRESSED_BYTES_MAX) return { work: this.#tooLarge(pending), heldBytes };
    return { work: pending, heldBytes };
  }

  /**
   * A full queue rejects the topics that have filled it. Such a topic is rejected until the queue is half empty.
   * Otherwise a producer's next batch could follow a rejected one into the log, or fail with a sequence error.
   */
  #hasNoRoom(topicId: string): boolean {
    const { queueBytesMax = QUEUE_BYTES_MAX } = this.#options;
    this.#isFull = this.#heldBytes >= (this.#isFull ? queueBytesMax / 2 : queueBytesMax);
    if (!this.#isFull) {
      if (this.#rejected.size > 0) this.#rejected.clear();
      return false;
    }
    const isHeavy = (this.#queueOf(topicId)?.heldBytesOf(topicId) ?? 0) >= LIGHT_TOPIC_SHARE * queueBytesMax;
    if (isHeavy || this.#heldBytes >= OVERFLOW_FACTOR * queueBytesMax) this.#rejected.add(topicId);
    return this.#rejected.has(topicId);
  }

  #overload(): KafkaError {
    this.#count('rejected');
    return new KafkaError(
      'REQUEST_TIMED_OUT',
      "the broker cannot compress batches as fast as they arrive; retry later, or compress in the producer with the codec of the topic's compression.type",
    );
  }

  async #finish(pace: Pace, entries: readonly Entry[]): Promise<void> {
    const jobs = entries.flatMap(({ work }) => ('job' in work ? [work.job] : []));
    const bodies = await this.#compress(pace, jobs).catch((err: unknown): Uint8Array[] => {
      this.#logger.error({ err }, 'Cannot compress batches; storing them as they were sent');
      return [];
    });
    let next = 0;
    for (const { work, heldBytes, resume } of entries) {
      resume('job' in work ? this.#converted(work, bodies[next++]) : work);
      this.#heldBytes -= heldBytes;
    }
  }

  async #compress(pace: Pace, jobs: readonly CompressionJob[]): Promise<Uint8Array[]> {
    if (jobs.length === 0) return [];
    // The log's readers on this thread expect the codec of a new batch to be loaded, as it is for a producer's.
    for (const codec of new Set(jobs.map((job) => job.codec))) await loadCodec(codec);
    try {
      const thread = this.#threads.get(pace) ?? this.#startThread?.();
      if (thread) {
        this.#threads.set(pace, thread);
        return (await thread.ask(
          jobs.map((job) => ({ ...job, records: withOwnBuffer(job.records) })),
        )) as Uint8Array[];
      }
    } catch (err) {
      if (this.#startThread)
        this.#logger.warn({ err }, 'The compression thread failed; compressing on the main thread instead');
      this.close();
    }
    return compressAll(jobs);
  }

  #converted(pending: Pending, body: Uint8Array | undefined): Conversion {
    const { topic, sent, job } = pending;
    const decompressor = () => job.records;
    if (!body) {
      this.#count('failed');
      return { decompressor };
    }
    if (RECORD_BATCH_HEADER_BYTES + body.length > topic.config.maxMessageBytes)
      return this.#tooLarge(pending);
    const bytes = withRecords(sent, job.codec, body);
    this.#count('converted');
    this.#meter.counter(BROKER_METRICS.compressionBytes, 'sent').add(sent.length);
    this.#meter.counter(BROKER_METRICS.compressionBytes, 'stored').add(bytes.length);
    return { bytes, decompressor };
  }

  /** The producer has kept the limit, and a rejection would fail writes that succeed without the config. */
  #tooLarge({ topic, job }: Pending): Conversion {
    this.#count('too_large');
    this.#logger.warn(
      { topic: topic.name, maxMessageBytes: topic.config.maxMessageBytes },
      "Storing a batch as it was sent, because it would be too large with the topic's compression.type",
    );
    return { decompressor: () => job.records };
  }

  #count(outcome: 'converted' | 'too_large' | 'rejected' | 'failed'): void {
    this.#meter.counter(BROKER_METRICS.compressionBatches, outcome).add();
  }
}
