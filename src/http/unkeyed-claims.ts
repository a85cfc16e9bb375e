/**
 * The claims that nodes write below feature level 14. Their records have no key, so every node reads all of them and
 * keeps their offsets in memory. The first record with a key ends them: a later one without a key is void.
 */

import { expiryTimeMs } from '../core/platform/time/agreed-time.ts';
import { sleep } from '../core/platform/time/retry.ts';
import { lastOffsetOf, readBatchHeader, splitBatches } from '../core/protocol/records/record-batch.ts';
import { decodeRecords } from '../core/protocol/records/record-decoder.ts';
import { IDEMPOTENCY_TOPIC } from '../core/server/apis/auth/http-access.ts';
import { type Claim, ownerOf, parseClaim } from './claim.ts';
import { throttled, unavailable } from './errors.ts';
import { FairShare } from './fair-share.ts';
import type { HttpApiHost } from './host.ts';
import type { Leaders } from './leaders.ts';

const FETCH_BYTES = 2 ** 19;

export class UnkeyedClaims {
  /** The offset of the first record with a key, once this node has read it. */
  endOffset: number | undefined;
  readonly #host: HttpApiHost;
  readonly #leaders: Leaders;
  readonly #topicId: string;
  /** The winning claims by id, oldest first. */
  readonly #index = new Map<string, { offset: number; readonly expiresAtMs: number }>();
  readonly #room: FairShare;
  #nextOffset = 0;
  #nextExpiryMs = 0;
  #reading: Promise<void> | undefined;

  constructor(host: HttpApiHost, leaders: Leaders, topicId: string) {
    this.#host = host;
    this.#leaders = leaders;
    this.#topicId = topicId;
    this.#room = new FairShare(host.limits.idempotencyKeysMax);
  }

  get size(): number {
    return this.#index.size;
  }

  /** End users leave half of the index to services, however many they are. @throws HttpError */
  checkRoom(id: string, isEndUser: boolean): void {
    const { idempotencyKeysMax } = this.#host.limits;
    if (this.#room.hasRoomFor(ownerOf(id)) && !(isEndUser && this.size >= idempotencyKeysMax / 2)) return;
    throw throttled(
      `the caller has used its share of limits.idempotencyKeysMax (${idempotencyKeysMax}); raise it, or lower retention.ms of ${IDEMPOTENCY_TOPIC}`,
    );
  }

  async find(id: string): Promise<Claim | undefined> {
    if (this.endOffset === undefined) await this.#catchUp();
    else this.#expire(0);
    const entry = this.#index.get(id);
    if (!entry || entry.expiresAtMs <= expiryTimeMs(this.#host.context.clock)) return undefined;
    const { offset } = entry;
    const { records, logStartOffset } = await this.#leaders.fetch(this.#topicId, offset, 1);
    const [batch] = records.flatMap(splitBatches);
    if (batch) return parseClaim(decodeRecords(batch)[0]?.value);
    if (logStartOffset <= offset) throw unavailable(`${IDEMPOTENCY_TOPIC} is changing its leader`);
    return undefined;
  }

  /** A read that was already in flight may end before the offset, and a new leader's high watermark may lag. */
  async readPast(offset: number): Promise<void> {
    for (
      let attempt = 0;
      this.endOffset === undefined && this.#nextOffset <= offset && attempt < 50;
      attempt++
    ) {
      if (attempt > 1) await sleep(this.#host.context.timers, 100);
      await this.#catchUp();
    }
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
        this.#topicId,
        start,
        FETCH_BYTES,
      );
      this.#nextOffset = Math.max(start, logStartOffset);
      this.#expire(logStartOffset);
      for (const batch of records.flatMap(splitBatches)) this.#apply(batch, logStartOffset);
      if (this.endOffset !== undefined) return;
      if (start >= logStartOffset && (this.#nextOffset === start || this.#nextOffset >= highWatermark))
        return;
      await sleep(this.#host.context.timers, 0);
    }
  }

  #apply(batch: Uint8Array, logStartOffset: number): void {
    if (this.endOffset !== undefined) return;
    const header = readBatchHeader(batch);
    this.#nextOffset = lastOffsetOf(header) + 1;
    // Nodes also write delayed records and dead letters, whose content clients control. Those have a producer id.
    const [record] = header.producerId < 0 ? decodeRecords(batch) : [];
    if (record?.key) this.endOffset = header.baseOffset;
    const claim = record?.key ? undefined : parseClaim(record?.value);
    if (!claim || claim.expiresAtMs <= expiryTimeMs(this.#host.context.clock)) return;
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
    const nowMs = expiryTimeMs(clock);
    for (const [id, { offset, expiresAtMs }] of this.#index) {
      if (expiresAtMs > nowMs && offset >= logStartOffset) return;
      this.#index.delete(id);
      this.#room.add(ownerOf(id), -1);
    }
  }
}
