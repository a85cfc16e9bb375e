import type { ConfigDescription } from '../../client/node.ts';
import type { Batches, LineRecord } from './line-record.ts';

const DAY_MS = 24 * 3_600_000;

/** Counts records whose timestamps are already past the topic's retention period. */
export class RetentionWatch {
  readonly #topic: string;
  readonly #retentionMs: number;
  readonly #nowMs: number;
  #records = 0;
  #expired = 0;
  #oldestMs = Number.POSITIVE_INFINITY;

  constructor(topic: string, configs: readonly Pick<ConfigDescription, 'name' | 'value'>[], nowMs: number) {
    const configured = (name: string) => configs.find((config) => config.name === name)?.value;
    this.#topic = topic;
    const expiresByCreateTime =
      configured('message.timestamp.type') !== 'LogAppendTime' &&
      (configured('cleanup.policy') ?? 'delete') === 'delete';
    this.#retentionMs = expiresByCreateTime ? Number(configured('retention.ms') ?? -1) : -1;
    this.#nowMs = nowMs;
  }

  /** Yields the input unchanged, while counting the records that are older than the retention period. */
  async *watching(input: Batches<LineRecord>): Batches<LineRecord> {
    for await (const batch of input) {
      for (const { record } of batch) this.#see(record.timestamp);
      yield batch;
    }
  }

  #see(timestamp = this.#nowMs): void {
    this.#records++;
    if (this.#retentionMs < 0 || this.#nowMs - timestamp <= this.#retentionMs) return;
    this.#expired++;
    this.#oldestMs = Math.min(this.#oldestMs, timestamp);
  }

  /** The warning to print, or undefined if no record is past the retention period. */
  get warning(): string | undefined {
    if (this.#expired === 0) return undefined;
    const days = Math.round((this.#retentionMs / DAY_MS) * 10) / 10;
    return (
      `${this.#expired} of ${this.#records} records are older than the retention of topic ${this.#topic} ` +
      `(retention.ms=${this.#retentionMs}, ${days} days; the oldest is from ${new Date(this.#oldestMs).toISOString()}) ` +
      `and will soon be deleted; to keep them: odradek topics alter ${this.#topic} --config retention.ms=-1`
    );
  }
}
