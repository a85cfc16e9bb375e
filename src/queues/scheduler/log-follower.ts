/** Feeds the batches of a log, in order and in slices, to the state that is derived from it. */

import { outsideIsolation } from '../../core/platform/isolation.ts';
import type { MaybePromise } from '../../core/platform/maybe-promise.ts';
import type { Timers } from '../../core/platform/ports.ts';
import type { Slabs } from '../../core/platform/slabs.ts';
import { COMPRESSION, hasCodec, loadCodec } from '../../core/protocol/codecs/compression.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import {
  compressionOf,
  lastOffsetOf,
  readBatchHeader,
  splitBatches,
} from '../../core/protocol/records/record-batch.ts';
import type { ReplicaLog } from '../../core/storage/replication/types.ts';

export const READ_BYTES = 256 * 1024;

export interface FollowerHost {
  readonly timers: Timers;
  readonly slabs: Slabs;
  readonly crash: (error: Error) => never;
}

export const nextTurn = (timers: Timers): Promise<void> => new Promise((resolve) => timers.soon(resolve));

export class LogFollower {
  /** Invariant: the state reflects the records below this offset. */
  nextOffset: number;
  readonly #host: FollowerHost;
  readonly #log: ReplicaLog;
  readonly #apply: (batch: Uint8Array, fromOffset: number) => MaybePromise<void>;

  /** `apply` must skip the records before `fromOffset`, which compaction can merge into one batch with later ones. */
  constructor(
    host: FollowerHost,
    log: ReplicaLog,
    apply: (batch: Uint8Array, fromOffset: number) => MaybePromise<void>,
  ) {
    this.nextOffset = log.logStartOffset;
    this.#host = host;
    this.#log = log;
    this.#apply = apply;
  }

  /** Applies the next batches below an offset. Calls must not overlap. */
  async advance(endOffset: number): Promise<void> {
    let bytes = 0;
    await this.visit(this.nextOffset, READ_BYTES, endOffset, (batch) => {
      const applying = this.#apply(batch, this.nextOffset);
      const pass = () => {
        this.nextOffset = Math.max(this.nextOffset, lastOffsetOf(readBatchHeader(batch)) + 1);
      };
      bytes += batch.length;
      return applying ? applying.then(pass) : pass();
    });
    // Reads from memory do not yield to the event loop by themselves.
    if (bytes > READ_BYTES / 8 && this.nextOffset < endOffset) await nextTurn(this.#host.timers);
  }

  /** Reads at least one batch. `visit` must not keep a view of the bytes, because their buffer is reused. */
  async visit(
    offset: number,
    bytesMax: number,
    endOffset: number,
    visit: (batch: Uint8Array) => MaybePromise<void>,
  ): Promise<void> {
    const { crash, timers, slabs } = this.#host;
    const { records } = await outsideIsolation(crash, () => this.#log.read(offset, bytesMax, endOffset));
    const batches = records.flatMap((run) => splitBatches(run));
    if (batches.length === 0) throw new KafkaError('KAFKA_STORAGE_ERROR', `offset ${offset} cannot be read`);
    for (const batch of batches) {
      const compression = compressionOf(batch);
      if (!hasCodec(compression)) await loadCodec(compression);
      const visiting = visit(batch);
      if (visiting) await visiting;
      // Compressed batches can expand enormously, so let other requests run between them.
      if (compression !== COMPRESSION.none) await nextTurn(timers);
    }
    slabs.releaseAll(records);
  }
}
