/** The configs that a source gives its topics. Nodes recognize those topics by them, also in a backup or on a standby. */

/** `max.message.bytes` of new table and dead-letter topics. An update holds its row twice. */
export const SOURCE_MESSAGE_BYTES_MAX = 32 * 2 ** 20;
/** The time for which a new topic in the `debezium` format keeps every event, unless an erasure deadline limits it. */
export const SOURCE_HISTORY_MS = 7 * 86_400_000;
