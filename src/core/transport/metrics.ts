import { counter, gauge, histogram } from '../platform/metrics/declare.ts';

export const TRANSPORT_METRICS = {
  requests: counter('odradek_requests_total', {
    labels: ['api', 'listener'],
    help: 'Requests started',
  }),
  seconds: histogram('odradek_request_seconds', {
    labels: ['api', 'listener', 'stage'],
    help:
      'Request latency by stage: queue (waiting behind other requests of the connection), handle (processing, including waiting ' +
      'for replicas or records), send (encoding the response and writing it to the socket)',
    buckets: [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10],
    worry: 'the queue stage is not near 0, or the handle stage of Produce is far above odradek_fsync_seconds',
  }),
  errors: counter('odradek_request_errors_total', {
    labels: ['api', 'listener', 'error'],
    help: 'Requests that failed with a top-level error',
    worry: 'UNKNOWN_SERVER_ERROR occurs, which indicates a bug; the log has the stack trace',
  }),
  certificateRemaining: gauge('odradek_tls_certificate_remaining_seconds', {
    labels: ['file', 'kind'],
    help: "Time until a certificate in use expires. `kind` is `certificate` for the node's own, `intermediate` for the first to expire of the others in its file, and `ca` for their issuer in `caFile`",
    worry: 'it is below 30 days, and nothing renews the certificate: new connections will fail',
  }),
  certificateLifetime: gauge('odradek_tls_certificate_lifetime_seconds', {
    labels: ['file', 'kind'],
    help: 'Whole validity period of the certificates in odradek_tls_certificate_remaining_seconds',
  }),
  bytesReceived: counter('odradek_received_bytes_total', {
    labels: ['listener'],
    help: 'Request bytes received',
  }),
  bytesSent: counter('odradek_sent_bytes_total', {
    labels: ['listener'],
    help: 'Response bytes sent',
  }),
  connections: gauge('odradek_connections', {
    labels: ['listener'],
    help: 'Open connections',
    worry: 'it nears limits.connectionsMax',
  }),
  opened: counter('odradek_connections_opened_total', {
    labels: ['listener'],
    help: 'Connections accepted',
    worry: 'it grows fast while odradek_connections does not: clients reconnect for every request',
  }),
  refused: counter('odradek_connections_refused_total', {
    labels: ['listener', 'reason'],
    help:
      'Connections refused because of a limit (connectionsMax, connectionsPerAddressMax, connectionRateMax, ' +
      'connectionRatePerAddressMax, connectionsPerPrincipalMax, connectionRatePerPrincipalMax, loginTimeoutMs, ' +
      'bytesBeforeLoginMax, requestBytesMax, endUserConnectionsMax, endUsersConnectionsPercentMax) or a disallowed browser origin (origin)',
    worry: 'it grows',
  }),
  beyondLimit: counter('odradek_request_limit_rejections_total', {
    labels: ['limit'],
    help: 'Requests rejected for too many entries (requestEntriesMax, endUserRequestEntriesMax) or too large a response (responseBytesMax)',
    worry: 'it grows: the log names the client',
  }),
  waiting: gauge('odradek_requests_waiting', {
    labels: ['listener'],
    help: 'Requests received and not started, because their connection is at a limit',
    worry: 'it stays above 0',
  }),
  inFlight: gauge('odradek_requests_in_flight', {
    labels: ['listener'],
    help: 'Requests being processed, including long polls',
  }),
  buffered: gauge('odradek_send_buffer_bytes', {
    labels: ['listener'],
    help: 'Response bytes that clients have not read yet',
    worry: 'it keeps growing: clients read responses too slowly',
  }),
  held: gauge('odradek_connection_buffers_bytes', {
    help: 'Bytes of unread responses and partially received messages, across all connections',
    worry: 'it nears odradek_connection_buffers_limit_bytes',
  }),
  heldMax: gauge('odradek_connection_buffers_limit_bytes', {
    help: 'Limit on the total size of connection buffers (limits.connectionBuffersBytesMax)',
  }),
  ended: counter('odradek_connections_ended_total', {
    help: 'Connections closed to keep the total buffer size within limits.connectionBuffersBytesMax',
    worry: 'it grows: clients do not read their responses, or stall while sending requests',
  }),
  throttles: counter('odradek_connection_throttles_total', {
    labels: ['listener'],
    help: 'Times the node applied backpressure by pausing reads from a connection',
    worry: 'it grows steadily: clients read responses too slowly, or the node is overloaded',
  }),
  lookupProblems: counter('odradek_dns_lookup_problems_total', {
    labels: ['kind'],
    help: 'DNS lookups of other nodes that were `slow` (over a second) or `failed`',
    worry:
      'it increases: running nodes use the last known addresses, but restarted nodes and new clients cannot',
  }),
} as const;
