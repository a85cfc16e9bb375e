/** Writes the log messages of a share partition. Each kind of warning appears at most once per minute. */

import type { Partition } from '../../../core/storage/replication/partition.ts';
import { SHARE_METRICS } from '../metrics.ts';
import type { EventRecords, RecordEvent } from '../window.ts';
import type { PartitionContext, ShareHost } from './context.ts';

const WARNING_INTERVAL_MS = 60_000;

export class PartitionReporter {
  readonly #host: ShareHost;
  readonly #partition: PartitionContext;
  readonly #replica: Partition;
  readonly #warnedAtMs = new Map<string, number>();

  constructor(host: ShareHost, partition: PartitionContext, replica: Partition) {
    this.#host = host;
    this.#partition = partition;
    this.#replica = replica;
  }

  /** Returns the log fields that identify the partition. */
  names(): object {
    const { groupId, partition } = this.#partition;
    return { groupId, topic: this.#replica.assignment.topicName, partition };
  }

  /** Logs a warning, unless one of the same kind was logged recently. */
  warn(kind: string, fields: object, message: string): void {
    if (this.#mayWarn(kind)) this.#host.logger.warn({ ...this.names(), ...fields }, message);
  }

  /** Counts that a limit of the node holds records back, and logs it now and then. */
  warnOfLimit(limit: string, configKey: string, message: string): void {
    this.#host.meter.counter(SHARE_METRICS.limited, limit).add();
    this.warn(limit, { configKey }, message);
  }

  /** Logs the events by which records are delivered again or lost. */
  onEvent(event: RecordEvent, { firstOffset: offset }: EventRecords): void {
    if (event === 'disconnected')
      this.warn(
        event,
        { offset },
        'A share group member disconnected while it held records; they are delivered again',
      );
    if (event === 'closed' && this.#mayWarn(event))
      this.#host.logger.info(
        { ...this.names(), offset },
        'A Kafka share consumer closed while it held records; this counts as an attempt',
      );
    if (event === 'expired')
      this.warn(
        event,
        { offset, configKey: 'share.record.lock.duration.ms' },
        'A record lock expired before the share consumer acknowledged or renewed it',
      );
    if (event === 'deleted')
      this.warn(
        event,
        { offset, logStartOffset: this.#partition.log.logStartOffset },
        'Records were deleted from the log before their share group finished them',
      );
    if (event === 'exhausted' && !this.#partition.window.config.deadLetters)
      this.warn(
        event,
        { offset, configKey: 'errors.deadletterqueue.topic.name' },
        'Skipping a record that has no attempts left, because its share group has no dead-letter topic',
      );
  }

  #mayWarn(kind: string): boolean {
    const nowMs = this.#host.clock.monotonicMs();
    if (nowMs - (this.#warnedAtMs.get(kind) ?? Number.NEGATIVE_INFINITY) < WARNING_INTERVAL_MS) return false;
    this.#warnedAtMs.set(kind, nowMs);
    return true;
  }
}
