/**
 * Stores idempotency keys in a topic that all nodes share.
 *
 * Before a request writes its records, it appends a claim with their layout, which includes a producer id and
 * epoch. The first claim of a key in the log wins. Every attempt, on any node, then sends the same batches with
 * the same sequence numbers, so partition leaders deduplicate them as for any idempotent producer (KIP-98).
 * Finally the offsets are added to the claim, which frees the producer id for other requests.
 *
 * A transaction would not do: `read_uncommitted` consumers would see the records of aborted attempts.
 */

import { IDEMPOTENCY_TOPIC } from '../broker/auth/http-access.ts';
import type { TopicImage } from '../metadata/image.ts';
import { nodeDigests } from '../platform/crypto/digests.ts';
import { sleep } from '../platform/time/retry.ts';
import { lastOffsetOf, readBatchHeader, splitBatches } from '../protocol/record-batch.ts';
import { RecordBatchBuilder } from '../protocol/record-batch-builder.ts';
import { decodeRecords } from '../protocol/record-decoder.ts';
import { readUtf8 } from '../protocol/utf8.ts';
import { principalText } from '../security/principal.ts';
import type { Layout, NewRecord } from './batches.ts';
import { badRequest, HttpError, unavailable } from './errors.ts';
import { FairShare } from './fair-share.ts';
import type { Call, HttpApiHost } from './host.ts';
import type { Appended, Leaders } from './leaders.ts';
import { HTTP_API_METRICS } from './metrics.ts';
import { ensureTopic } from './topics.ts';

const RETENTION_MS = 3_600_000;
/** A claim lists every duplicate among the jobs of its request, so it can be large. */
const CLAIM_BYTES_MAX = 8 * 2 ** 20;
const KEY_LENGTH_MAX = 255;
const OWNER_LENGTH = 10;
const FETCH_BYTES = 2 ** 19;

interface Claim {
  readonly id: string;
  readonly fingerprint: string;
  readonly layout: Layout;
  readonly expiresAtMs: number;
  /** The result of each batch, once all are written. */
  readonly appended?: readonly Appended[];
}

const digest = (bytes: Uint8Array): string =>
  Buffer.from(nodeDigests.hash('sha256', bytes)).toString('base64url', 0, 18);

/** Returns the id of the request's Idempotency-Key, if it has one. The id begins with a hash of the principal. */
export function idempotencyIdOf({ request, from }: Call): string | undefined {
  const key = request.headers['idempotency-key'];
  if (key === undefined) return undefined;
  if (key === '' || key.length > KEY_LENGTH_MAX)
    throw badRequest(`an Idempotency-Key must have 1 to ${KEY_LENGTH_MAX} characters`);
  const owner = principalText(from.caller.principal);
  return ownerOf(digest(Buffer.from(owner))) + digest(Buffer.from(JSON.stringify([owner, key])));
}

const ownerOf = (id: string): string => id.slice(0, OWNER_LENGTH);

export function fingerprintOf(records: readonly NewRecord[]): string {
  const parts: Uint8Array[] = [];
  const add = (bytes: Uint8Array | null) => {
    if (bytes) parts.push(bytes);
    return bytes?.length;
  };
  const outline = records.map(({ topic, partition, timestamp, key, value, headers = [] }) => [
    topic,
    partition,
    timestamp,
    add(key),
    add(value),
    headers.map((header) => [header.key, add(header.value)]),
  ]);
  return digest(Buffer.concat([Buffer.from(JSON.stringify(outline)), ...parts]));
}

/** Opens the key log, and opens it again if its topic was deleted. */
export class IdempotencyKeys {
  readonly #host: HttpApiHost;
  readonly #leaders: Leaders;
  #log: KeyLog | undefined;

  constructor(host: HttpApiHost, leaders: Leaders) {
    this.#host = host;
    this.#leaders = leaders;
    host.meter.onScrape((sample) => sample(HTTP_API_METRICS.idempotencyKeys, this.#log?.size ?? 0));
  }

  async open(target: TopicImage): Promise<KeyLog> {
    const host = this.#host;
    const replicationFactor = Math.min(3, host.context.image().brokers.size);
    const { id } = await ensureTopic(host, host.self, {
      name: IDEMPOTENCY_TOPIC,
      partitions: 1,
      replicationFactor,
      beside: (target.partitions[0]?.replicas.length ?? 0) >= replicationFactor ? target : undefined,
      configs: {
        'retention.ms': RETENTION_MS,
        'retention.bytes': -1,
        'segment.ms': RETENTION_MS / 4,
        'max.message.bytes': CLAIM_BYTES_MAX,
      },
    });
    if (this.#log?.topicId !== id) this.#log = new KeyLog(host, this.#leaders, id);
    return this.#log;
  }
}

/** The claims in one topic. Only their offsets are kept in memory. */
class KeyLog {
  readonly topicId: string;
  readonly #host: HttpApiHost;
  readonly #leaders: Leaders;
  /** The winning claims by id, oldest first. */
  readonly #index = new Map<string, { offset: number; readonly expiresAtMs: number }>();
  readonly #room: FairShare;
  #nextOffset = 0;
  #nextExpiryMs = 0;
  #reading: Promise<void> | undefined;

  constructor(host: HttpApiHost, leaders: Leaders, topicId: string) {
    this.#host = host;
    this.#leaders = leaders;
    this.topicId = topicId;
    this.#room = new FairShare(host.limits.idempotencyKeysMax);
  }

  get size(): number {
    return this.#index.size;
  }

  /** Returns the claim that holds the id. If that is the new claim, its `layout` is the given object. */
  async claim(id: string, fingerprint: string, layout: Layout): Promise<Claim> {
    const known = await this.find(id);
    if (known) return known;
    const { limits, context } = this.#host;
    if (!this.#room.hasRoomFor(ownerOf(id)))
      throw new HttpError(
        429,
        'THROTTLING_QUOTA_EXCEEDED',
        `the caller has used its share of limits.idempotencyKeysMax (${limits.idempotencyKeysMax}); raise it, or lower retention.ms of ${IDEMPOTENCY_TOPIC}`,
      );
    const retentionMs = context.image().topics.get(this.topicId)?.config.retentionMs ?? RETENTION_MS;
    const expiresAtMs = retentionMs < 0 ? Number.MAX_SAFE_INTEGER : context.clock.wallMs() + retentionMs;
    const claim = { id, fingerprint, layout, expiresAtMs };
    const offset = await this.append(claim);
    // A read that was already in flight may end before the claim, and a new leader's high watermark may lag.
    for (let attempt = 0; this.#nextOffset <= offset && attempt < 50; attempt++) {
      if (attempt > 1) await sleep(context.timers, 100);
      await this.#catchUp();
    }
    const winner = this.#index.get(id)?.offset === offset ? claim : await this.find(id);
    if (!winner) throw unavailable(`the key could not be read back from ${IDEMPOTENCY_TOPIC}`);
    return winner;
  }

  async find(id: string): Promise<Claim | undefined> {
    await this.#catchUp();
    const entry = this.#index.get(id);
    if (!entry || entry.expiresAtMs <= this.#host.context.clock.wallMs()) return undefined;
    const { offset } = entry;
    const { records, logStartOffset } = await this.#leaders.fetch(this.topicId, offset, 1);
    const [batch] = records.flatMap(splitBatches);
    if (batch) return claimIn(batch);
    if (logStartOffset <= offset) throw unavailable(`${IDEMPOTENCY_TOPIC} is changing its leader`);
    return undefined;
  }

  /** Returns the claim's offset. A retry may append it twice, which has no effect. */
  async append(claim: Claim): Promise<number> {
    const builder = new RecordBatchBuilder({ sizeBytesMax: CLAIM_BYTES_MAX });
    const timestamp = Math.ceil(this.#host.context.clock.wallMs());
    builder.tryAppend({ timestamp, key: null, value: Buffer.from(JSON.stringify(claim)) });
    return (await this.#leaders.append({ topicId: this.topicId, partition: 0, bytes: builder.build() }))
      .baseOffset;
  }

  #catchUp(): Promise<void> {
    this.#reading ??= this.#readToEnd().finally(() => {
      this.#reading = undefined;
    });
    return this.#reading;
  }

  async #readToEnd(): Promise<void> {
    for (;;) {
      const start = this.#nextOffset;
      const { records, highWatermark, logStartOffset } = await this.#leaders.fetch(
        this.topicId,
        start,
        FETCH_BYTES,
      );
      this.#nextOffset = Math.max(start, logStartOffset);
      this.#expire(logStartOffset);
      for (const batch of records.flatMap(splitBatches)) this.#apply(batch, logStartOffset);
      if (start >= logStartOffset && (this.#nextOffset === start || this.#nextOffset >= highWatermark))
        return;
      await sleep(this.#host.context.timers, 0);
    }
  }

  #apply(batch: Uint8Array, logStartOffset: number): void {
    const header = readBatchHeader(batch);
    this.#nextOffset = lastOffsetOf(header) + 1;
    const claim = claimIn(batch);
    if (!claim || claim.expiresAtMs <= this.#host.context.clock.wallMs()) return;
    const { id, expiresAtMs, appended } = claim;
    const earlier = this.#index.get(id);
    if (earlier && earlier.expiresAtMs > header.maxTimestamp && earlier.offset >= logStartOffset) {
      if (appended && earlier.expiresAtMs === expiresAtMs) earlier.offset = header.baseOffset;
      return;
    }
    if (!this.#index.delete(id)) this.#room.add(ownerOf(id), 1);
    this.#index.set(id, { offset: header.baseOffset, expiresAtMs });
  }

  /** Runs once per second at most, because a new iterator must skip all entries that the map has deleted. */
  #expire(logStartOffset: number): void {
    const { clock } = this.#host.context;
    if (clock.monotonicMs() < this.#nextExpiryMs) return;
    this.#nextExpiryMs = clock.monotonicMs() + 1000;
    const nowMs = clock.wallMs();
    for (const [id, { offset, expiresAtMs }] of this.#index) {
      if (expiresAtMs > nowMs && offset >= logStartOffset) return;
      this.#index.delete(id);
      this.#room.add(ownerOf(id), -1);
    }
  }
}

/** Returns undefined for any other batch. */
function claimIn(batch: Uint8Array): Claim | undefined {
  // Nodes also write delayed records and dead letters, whose content clients control. Those have a producer id.
  if (readBatchHeader(batch).producerId >= 0) return undefined;
  try {
    const claim = JSON.parse(readUtf8(decodeRecords(batch)[0]?.value ?? new Uint8Array(0)));
    return typeof claim.id === 'string' && typeof claim.expiresAtMs === 'number' ? claim : undefined;
  } catch {
    return undefined;
  }
}
