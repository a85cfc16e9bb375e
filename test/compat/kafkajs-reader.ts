/** Reads a log exactly with kafkajs, whose consumer delivers at least once. */
import type { Consumer, EachMessagePayload } from 'kafkajs';

/**
 * Runs a consumer, and hides the records that it delivers again after it has rejoined its group. It rejoins whenever a
 * leader moves, and then forgets its uncommitted positions. A duplicate in the log has a new offset, so it still shows.
 */
export function runOncePerOffset(consumer: Consumer, onRecord: (record: EachMessagePayload) => void) {
  const seen = new Set<string>();
  let joins = 0;
  consumer.on(consumer.events.GROUP_JOIN, () => joins++);
  return consumer.run({
    eachMessage: async (record) => {
      const position = `${record.topic} ${record.partition} ${record.message.offset}`;
      if (joins > 1 && seen.has(position)) return;
      seen.add(position);
      onRecord(record);
    },
  });
}
