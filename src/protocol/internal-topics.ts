/** The topics in which nodes keep state on behalf of all applications. */

export const SCHEMAS_TOPIC = '_schemas';
/** The HTTP API's idempotency keys, and the positions of its event streams. */
export const HTTP_STATE_TOPICS: readonly string[] = ['__idempotency_keys', '__event_cursors'];
