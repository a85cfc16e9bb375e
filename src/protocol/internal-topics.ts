/** The topics in which nodes keep state on behalf of all applications. */

export const SCHEMAS_TOPIC = '_schemas';
/** The HTTP API's idempotency keys, and the positions of its event streams. */
export const HTTP_STATE_TOPICS: readonly string[] = ['__idempotency_keys', '__event_cursors'];

/**
 * True for the names of Odradek's and Kafka's internal topics. No request creates them as a side effect, because
 * their owners rely on their configs, and tools would mistake an ordinary topic for the internal one.
 */
export const isInternalName = (name: string): boolean =>
  name === SCHEMAS_TOPIC ||
  HTTP_STATE_TOPICS.includes(name) ||
  /^__(cluster_metadata|consumer_offsets|remote_log_metadata|share_group_state|transaction_state)$/.test(
    name,
  );
