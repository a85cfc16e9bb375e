/**
 * Topic configs removed in Kafka 4, each with a hint for the error message. Suggesting a similarly named
 * config would be misleading.
 */
export const ABSENT_CONFIGS: ReadonlyMap<string, string> = new Map([
  ['message.downconversion.enable', 'consumers get batches as they are stored'],
  ['message.format.version', 'records are stored in message format 2'],
  ['message.timestamp.difference.max.ms', 'set message.timestamp.after.max.ms'],
]);
