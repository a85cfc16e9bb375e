/** The topics in which nodes keep state on behalf of all applications, and those of streams applications. */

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

/**
 * The names that Odradek and Kafka Streams give to the internal topics of an application, after its id. The topics of
 * a foreign-key join without a name are in upper case and numbered.
 */
export const INTERNAL_SUFFIX =
  /-(changelog|repartition|(subscription-(registration|response)|SUBSCRIPTION-(REGISTRATION|RESPONSE)-\d+)-topic)$/;

/** Returns the id of the application whose internal topic has this name, if it is among the groups. */
export function appOfTopic(name: string, isGroup: (id: string) => boolean): string | undefined {
  if (!INTERNAL_SUFFIX.test(name)) return undefined;
  let id = name;
  do id = id.slice(0, Math.max(0, id.lastIndexOf('-')));
  while (id !== '' && !isGroup(id));
  return id === '' ? undefined : id;
}
