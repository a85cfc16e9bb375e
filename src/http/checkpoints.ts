/**
 * Keeps the ids of Server-Sent Events short. An EventSource resumes with nothing but its last id, on any node, so an
 * id must determine the position in every partition. On a topic with many partitions, it names a checkpoint in a topic
 * that all nodes share, and lists the few partitions that have moved since. A checkpoint is itself the text of a
 * cursor, usually relative to the checkpoint before it, so the stored bytes per record are bounded too.
 */

import { asError } from '../core/platform/as-error.ts';
import { nodeDigests } from '../core/platform/crypto/digests.ts';
import { boundedLogger } from '../core/platform/logging/bounded-logger.ts';
import { LruMap } from '../core/platform/lru-map.ts';
import type { Logger } from '../core/platform/ports.ts';
import { atMost } from '../core/platform/time/retry.ts';
import { readUtf8 } from '../core/protocol/bytes/utf8.ts';
import { compressionOf } from '../core/protocol/records/record-batch.ts';
import { decodeRecords } from '../core/protocol/records/record-decoder.ts';
import type { Position } from '../live/subscriptions/delivery.ts';
import { batched } from './batched.ts';
import { type Cursor, cursorText, parseCursor } from './cursor.ts';
import { httpErrorOf, outOfRange } from './errors.ts';
import type { HttpApiHost } from './host.ts';
import { appendInternal, openInternalTopic } from './internal-topics.ts';
import type { Leaders } from './leaders.ts';
import { HTTP_API_METRICS } from './metrics.ts';

export const CURSORS_TOPIC = '__event_cursors';
/** An id lists at most this many partitions. A topic with no more needs no checkpoints. */
export const LISTED_PARTITIONS_MAX = 16;
/** Resuming reads at most this many checkpoints. */
const CHAIN_LENGTH_MAX = 64;
/**
 * About one record in this many starts a new chain. Its position selects it, so all readers of the same live records
 * soon have the same checkpoints, which are stored once.
 */
const RECORDS_PER_CHAIN = 512;
/** A chain also ends with each period, or a filtered reader would resume far back in its other partitions. */
const PERIOD_MS = 300_000;
const RETENTION_MS = 7 * 24 * 3_600_000;
const BATCH_BYTES = 2 ** 15;
const CACHE_BYTES = 4 * 2 ** 20;
const CACHE_ENTRY_BYTES = 200;
/** After this long without an acknowledgement, streams go on with ids that list all partitions. */
const SAVE_MS_MAX = 2000;
const PAUSE_AFTER_FAILURE_MS = 5000;

const hashOf = (bytes: Uint8Array): string =>
  Buffer.from(nodeDigests.hash('sha256', bytes)).toString('base64url', 0, 12);

/** A checkpoint's name is its offset and the hash of its text, so that nobody can guess or replace it. */
export class Checkpoints {
  readonly #host: HttpApiHost;
  readonly #leaders: Leaders;
  readonly #logger: Logger;
  readonly #names = new LruMap<string, Promise<string | undefined>>(CACHE_BYTES);
  readonly #texts = new LruMap<string, string>(CACHE_BYTES);
  readonly #append = batched(
    (texts: string[]) => this.#write(texts),
    ({ length }) => length / BATCH_BYTES,
  );
  #pausedUntilMs = 0;

  constructor(host: HttpApiHost, leaders: Leaders) {
    this.#host = host;
    this.#leaders = leaders;
    this.#logger = boundedLogger(host.context.logger, host.context.clock);
  }

  get period(): number {
    return Math.floor(this.#host.context.clock.wallMs() / PERIOD_MS);
  }

  /** Returns the name of a stored checkpoint, or undefined if none can be stored now. */
  save(cursor: Cursor): Promise<string | undefined> {
    if (this.#host.context.clock.monotonicMs() < this.#pausedUntilMs) return Promise.resolve(undefined);
    const text = cursorText(cursor);
    const key = `${this.period} ${text}`;
    const saving = this.#names.get(key) ?? this.#store(key, text);
    this.#names.set(key, saving, key.length + CACHE_ENTRY_BYTES);
    return saving;
  }

  /** Returns the cursor with all of its positions. @throws HttpError */
  async resolve({ topicId, checkpoint, positions }: Cursor): Promise<Cursor> {
    const all = new Map(positions);
    for (let name = checkpoint, length = 1; name !== undefined; length++) {
      const earlier = parseCursor(await this.#load(name));
      if (earlier.topicId !== topicId || length > CHAIN_LENGTH_MAX) throw expired();
      for (const [partition, position] of earlier.positions)
        if (!all.has(partition)) all.set(partition, position);
      name = earlier.checkpoint;
    }
    return { topicId, positions: all };
  }

  async #store(key: string, text: string): Promise<string | undefined> {
    const { clock, timers } = this.#host.context;
    let name: string | undefined;
    let isSettled = false;
    const writing = this.#append(text)
      .then(
        (stored) => {
          name = stored;
          this.#pausedUntilMs = 0;
        },
        (error: unknown) => {
          this.#pausedUntilMs = clock.monotonicMs() + PAUSE_AFTER_FAILURE_MS;
          this.#logger.warn(
            { topic: CURSORS_TOPIC, reason: asError(error).message },
            'Cannot store a checkpoint; event ids list all partitions until the topic is writable',
          );
        },
      )
      .then(() => {
        isSettled = true;
      });
    await atMost(timers, SAVE_MS_MAX, writing);
    if (!isSettled) this.#pausedUntilMs = Number.POSITIVE_INFINITY;
    if (name === undefined) this.#names.delete(key);
    return name;
  }

  async #write(texts: readonly string[]): Promise<string[]> {
    const host = this.#host;
    const target = host.context.image().topics.get(texts[0]?.split('~', 1)[0] ?? '');
    const { id } = await openInternalTopic(host, CURSORS_TOPIC, RETENTION_MS, target);
    const records = texts.map((text) => ({ key: null, value: Buffer.from(text) }));
    const { baseOffset } = await appendInternal(host, this.#leaders, id, records);
    host.meter.counter(HTTP_API_METRICS.checkpoints).add(texts.length);
    return records.map(({ value }, index) => `${baseOffset + index}.${hashOf(value)}`);
  }

  async #load(name: string): Promise<string> {
    const known = this.#texts.get(name);
    if (known !== undefined) return known;
    let text = await this.#read(name);
    if (text === undefined) {
      // This node may not know the topic yet, or may have read from a deposed leader.
      await this.#host.context.catchUp.confirm();
      text = await this.#read(name);
    }
    if (text === undefined) throw expired();
    this.#texts.set(name, text, text.length + CACHE_ENTRY_BYTES);
    return text;
  }

  async #read(name: string): Promise<string | undefined> {
    const topic = this.#host.context.image().topicByName(CURSORS_TOPIC);
    if (!topic) return undefined;
    const [digits, hash] = name.split('.');
    const offset = Number(digits);
    const batch = await this.#leaders.batchAt(topic.id, offset).catch((error: unknown) => {
      if (httpErrorOf(error)?.status !== 410) throw error;
    });
    const stored = batch && compressionOf(batch) === 0 ? decodeRecords(batch) : [];
    const value = stored.find((record) => record.offset === offset)?.value;
    return value && hashOf(value) === hash ? readUtf8(value) : undefined;
  }
}

const expired = () => outOfRange(`the event id is older than the retention.ms of ${CURSORS_TOPIC}`);

/** The ids of one event stream. */
export class EventIds {
  readonly #checkpoints: Pick<Checkpoints, 'save' | 'period'>;
  /** The partitions of the records since the checkpoint. In all others, the checkpoint is still a valid position. */
  readonly #moved = new Map<number, Position>();
  #checkpoint: string | undefined;
  #chainLength = 0;
  #period = 0;

  constructor(checkpoints: Pick<Checkpoints, 'save' | 'period'>) {
    this.#checkpoints = checkpoints;
  }

  /** Returns the id for a record of this partition. `cursor` is the position after it. */
  async after(partition: number, cursor: Cursor): Promise<string> {
    const { topicId, positions } = cursor;
    const position = positions.get(partition) as Position;
    const { period } = this.#checkpoints;
    const relative = {
      topicId,
      checkpoint: this.#checkpoint,
      positions: this.#moved.set(partition, position),
    };
    const isDue = this.#moved.size > LISTED_PARTITIONS_MAX;
    const startsChain =
      this.#checkpoint === undefined ||
      period !== this.#period ||
      (isDue && this.#chainLength === CHAIN_LENGTH_MAX) ||
      (this.#chainLength > 1 && (position.offset * 211 + partition) % RECORDS_PER_CHAIN === 0);
    if (!startsChain && !isDue) return cursorText(relative);
    const checkpoint = await this.#checkpoints.save(startsChain ? cursor : relative);
    this.#checkpoint = checkpoint;
    this.#chainLength = startsChain ? 1 : this.#chainLength + 1;
    this.#period = period;
    this.#moved.clear();
    return cursorText(checkpoint === undefined ? cursor : { ...relative, checkpoint });
  }
}
