/** Keeps the newest records of a subscription. */

import type { ConsumerRecord, OdradekLive, SubscribeOptions } from '../../client/live/node.ts';
import { consoleLogger } from '../../core/platform/logging/console-logger.ts';
import { codeOf, isDenial, type Reader } from './reader-store.ts';

/** After these errors a subscription cannot continue without a gap, so the list starts again, as a table would. */
const RESTART_ON = ['OFFSET_OUT_OF_RANGE', 'LOG_TRUNCATED', 'UNKNOWN_TOPIC_ID'];

export function recentRecords<K, V>(
  client: OdradekLive,
  topic: string,
  options: SubscribeOptions<K, V>,
  limit: number,
  onChange: () => void,
): Reader<{ records: readonly ConsumerRecord<K, V>[] }> {
  let subscription = client.subscribe(topic, options);
  let records: ConsumerRecord<K, V>[] = [];
  let isOpen = true;

  /** Returns whether to start again. */
  async function read(): Promise<boolean> {
    const current = subscription;
    let wasLive = false;
    let wasDenied = false;
    current.on('status', ({ status, error }) => {
      wasLive ||= status === 'live';
      // The subscription starts again by itself in a new cluster, which does not have these records.
      if (status === 'reconnecting' && codeOf(error) === 'LOG_TRUNCATED') records = [];
      // A reader that waits for access would resume at its positions, without the records that are dropped here.
      if (wasLive && status !== 'closed' && isDenial(error)) {
        wasDenied = true;
        current.close();
      }
      onChange();
    });
    try {
      for await (const record of current) {
        // A hidden page renders rarely, so the list is trimmed here too.
        if (records.push(record) >= 2 * limit) records = newest(records, limit);
        onChange();
      }
      return wasDenied;
    } catch (error) {
      if (isOpen && !client.closed) consoleLogger.warn({ topic, err: error }, 'A subscription failed');
      // Requiring progress prevents a busy loop.
      return wasLive && RESTART_ON.includes(codeOf(error));
    }
  }

  void (async () => {
    while ((await read()) && isOpen && !client.closed) {
      records = [];
      subscription = client.subscribe(topic, options);
      onChange();
    }
  })();

  return {
    view: () => ({ records: newest(records, limit), status: subscription.status, error: subscription.error }),
    close() {
      isOpen = false;
      subscription.close();
    },
  };
}

/**
 * Returns the last `limit` records, oldest first. Partitions arrive in any order, so they are merged by timestamp. The
 * records of one partition keep their order, whatever their timestamps are.
 */
export function newest<R extends Pick<ConsumerRecord<unknown, unknown>, 'partition' | 'timestamp'>>(
  records: readonly R[],
  limit: number,
): R[] {
  const latestMs = new Map<number, number>();
  return records
    .map((record) => {
      const atMs = Math.max(record.timestamp, latestMs.get(record.partition) ?? record.timestamp);
      latestMs.set(record.partition, atMs);
      return { record, atMs };
    })
    .sort((a, b) => a.atMs - b.atMs)
    .slice(-limit)
    .map(({ record }) => record);
}
