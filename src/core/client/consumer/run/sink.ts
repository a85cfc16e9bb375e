/** Feeds a Node.js `Writable` for `consumer.pipeTo`. A record is finished when the callback of its write is called. */

import type { Cluster } from '../../cluster/cluster.ts';
import { ClientError } from '../../errors.ts';
import { check, object, withMethods } from '../../option-rules.ts';
import type { ConsumerRecord } from '../options.ts';
import type { BatchContext, RecordSink } from './types.ts';

/** The default of Node.js for streams in object mode. */
const HIGH_WATER_MARK = 16;

export class SinkFeeder {
  readonly #sink: RecordSink<unknown, unknown>;
  readonly #onFailure: (error: Error) => void;
  /** Fails the batches in progress, because a destroyed stream need not call the callback of its current write. */
  readonly #rejections = new Set<(error: Error) => void>();

  /** @throws ClientError `INVALID_CONFIG` if `sink` is not a stream */
  constructor(cluster: Cluster, sink: unknown, onFailure: (error: Error) => void) {
    check(
      'pipeTo',
      object(
        { argument: withMethods('a Node.js Writable', 'write', 'on', 'off') },
        { required: ['argument'] },
      ),
      { argument: sink },
    );
    if ('_transform' in Object(sink))
      cluster.warnOnce(
        'pipeTo: a Transform confirms a record before its destination has it, so a failure there loses records; pass the destination',
      );
    this.#sink = sink as RecordSink<unknown, unknown>;
    this.#onFailure = onFailure;
  }

  /** The number of records that the stream wants to have queued. A pause or `close` waits for that many writes. */
  get size(): number {
    const { writableObjectMode, writableHighWaterMark } = Object(this.#sink);
    return writableObjectMode ? Math.max(1, writableHighWaterMark) : HIGH_WATER_MARK;
  }

  open(): void {
    this.#sink.on('error', this.#onEnd);
    this.#sink.on('close', this.#onEnd);
  }

  close(hasFailed: boolean): void {
    // A stream emits its error after the callback of the write, and the rejection of `run` has reported it already.
    if (!hasFailed) this.#sink.off('error', this.#onEnd);
    this.#sink.off('close', this.#onEnd);
  }

  /** The handler. It writes a whole batch at once, so that the stream can combine the writes. */
  readonly write = (
    records: readonly ConsumerRecord<unknown, unknown>[],
    { signal, finish }: BatchContext<unknown, unknown>,
  ): Promise<void> =>
    new Promise((resolve, reject) => {
      let written = 0;
      const fail = (error: Error) => {
        this.#rejections.delete(fail);
        reject(error);
      };
      const onWritten = (record: ConsumerRecord<unknown, unknown>, error: Error | null | undefined) => {
        if (!this.#rejections.has(fail)) return;
        if (error || signal.aborted) return fail(error ?? signal.reason);
        finish(record);
        if (++written < records.length) return;
        this.#rejections.delete(fail);
        resolve();
      };
      this.#rejections.add(fail);
      try {
        for (const record of records) this.#sink.write(record, (error) => onWritten(record, error));
      } catch (error) {
        fail(error as Error);
      }
    });

  readonly #onEnd = (cause?: unknown): void => {
    const error =
      cause instanceof Error ? cause : new ClientError('CLOSED', 'the stream of pipeTo has closed');
    this.#onFailure(error);
    for (const fail of this.#rejections) fail(error);
  };
}
