import type { Metric } from '../platform/ports.ts';

export const TRANSPORT_METRICS = {
  requests: {
    name: 'odradek_requests_total',
    type: 'counter',
    labels: ['api', 'listener'],
    help: 'Requests started',
  },
  seconds: {
    name: 'odradek_request_seconds',
    type: 'histogram',
    labels: ['api', 'listener', 'stage'],
    help:
      'Request latency by stage: queue (waiting behind other requests of the connection), handle (processing, including waiting ' +
      'for replicas or records), send (encoding the response and writing it to the socket)',
    buckets: [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10],
    worry: 'the queue stage is not near 0, or the handle stage of Produce is far above odradek_fsync_seconds',
  },
  errors: {
    name: 'odradek_request_errors_total',
    type: 'counter',
    labels: ['api', 'listener', 'error'],
    help: 'Requests that failed with a top-level error',
    worry: 'UNKNOWN_SERVER_ERROR occurs, which indicates a bug; the log has the stack trace',
  },
  certificateRemaining: {
    name: 'odradek_tls_certificate_remaining_seconds',
    type: 'gauge',
    labels: ['file', 'kind'],
    help: "Time until a certificate in use expires. `kind` is `certificate` for the node's own, `intermediate` for the first to expire of the others in its file, and `ca` for their issuer in `caFile`",
    worry: 'it is below 30 days, and nothing renews the certificate: new connections will fail',
  },
  certificateLifetime: {
    name: 'odradek_tls_certificate_lifetime_seconds',
    type: 'gauge',
    labels: ['file', 'kind'],
    help: 'Whole validity period of the certificates in odradek_tls_certificate_remaining_seconds',
  },
  bytesReceived: {
    name: 'odradek_received_bytes_total',
    type: 'counter',
    labels: ['listener'],
    help: 'Request bytes received',
  },
  bytesSent: {
    name: 'odradek_sent_bytes_total',
    type: 'counter',
    labels: ['listener'],
    help: 'Response bytes sent',
  },
  connections: {
    name: 'odradek_connections',
    type: 'gauge',
    labels: ['listener'],
    help: 'Open connections',
    worry: 'it nears limits.connectionsMax',
  },
  opened: {
    name: 'odradek_connections_opened_total',
    type: 'counter',
    labels: ['listener'],
    help: 'Connections accepted',
    worry: 'it grows fast while odradek_connections does not: clients reconnect for every request',
  },
  refused: {
    name: 'odradek_connections_refused_total',
    type: 'counter',
    labels: ['listener', 'reason'],
    help:
      'Connections refused because of a limit (connectionsMax, connectionsPerAddressMax, connectionRateMax, ' +
      'connectionRatePerAddressMax, connectionsPerPrincipalMax, connectionRatePerPrincipalMax, loginTimeoutMs, ' +
      'bytesBeforeLoginMax, requestBytesMax, endUserConnectionsMax, endUsersConnectionsPercentMax) or a disallowed browser origin (origin)',
    worry: 'it grows',
  },
  beyondLimit: {
    name: 'odradek_request_limit_rejections_total',
    type: 'counter',
    labels: ['limit'],
    help: 'Requests rejected for too many entries (requestEntriesMax, endUserRequestEntriesMax) or too large a response (responseBytesMax)',
    worry: 'it grows: the log names the client',
  },
  waiting: {
    name: 'odradek_requests_waiting',
    type: 'gauge',
    labels: ['listener'],
    help: 'Requests received and not started, because their connection is at a limit',
    worry: 'it stays above 0',
  },
  inFlight: {
    name: 'odradek_requests_in_flight',
    type: 'gauge',
    labels: ['listener'],
    help: 'Requests being processed, including long polls',
  },
  buffered: {
    name: 'odradek_send_buffer_bytes',
    type: 'gauge',
    labels: ['listener'],
    help: 'Response bytes that clients have not read yet',
    worry: 'it keeps growing: clients read responses too slowly',
  },
  held: {
    name: 'odradek_connection_buffers_bytes',
    type: 'gauge',
    help: 'Bytes of unread responses and partially received messages, across all connections',
    worry: 'it nears odradek_connection_buffers_limit_bytes',
  },
  heldMax: {
    name: 'odradek_connection_buffers_limit_bytes',
    type: 'gauge',
    help: 'Limit on the total size of connection buffers (limits.connectionBuffersBytesMax)',
  },
  ended: {
    name: 'odradek_connections_ended_total',
    type: 'counter',
    help: 'Connections closed to keep the total buffer size within limits.connectionBuffersBytesMax',
    worry: 'it grows: clients do not read their responses, or stall while sending requests',
  },
  throttles: {
    name: 'odradek_connection_throttles_total',
    type: 'counter',
    labels: ['listener'],
    help: 'Times the node applied backpressure by pausing reads from a connection',
    worry: 'it grows steadily: clients read responses too slowly, or the node is overloaded',
  },
  lookupProblems: {
    name: 'odradek_dns_lookup_problems_total',
    type: 'counter',
    labels: ['kind'],
    help: 'DNS lookups of other nodes that were `slow` (over a second) or `failed`',
    worry:
      'it increases: running nodes use the last known addresses, but restarted nodes and new clients cannot',
  },
} satisfies Record<string, Metric>;
