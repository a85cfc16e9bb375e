import type { Metric } from '../core/platform/ports.ts';
import { FEATURE_LEVEL } from '../core/protocol/feature-levels.ts';

export const HTTP_API_METRICS = {
  requests: {
    name: 'odradek_http_requests_total',
    type: 'counter',
    labels: ['operation', 'status'],
    help: 'Requests to the HTTP API, by OpenAPI operation id and HTTP status',
    worry: 'the statuses 429 or 503 keep growing',
  },
  errors: {
    name: 'odradek_http_errors_total',
    type: 'counter',
    labels: ['code'],
    help: 'Errors of the HTTP API, including those that it reports within a response of status 200',
    worry: 'it keeps growing',
  },
  retries: {
    name: 'odradek_http_retries_total',
    type: 'counter',
    labels: [],
    help: 'Requests to partition leaders that the HTTP API retried',
    worry: 'it grows without a failover',
  },
  decodedBytes: {
    name: 'odradek_http_decoded_bytes',
    type: 'gauge',
    labels: ['callers'],
    help: 'The estimated memory for parsed bodies and decompressed batches of the HTTP API, for `services` and `end_users`',
    worry: 'it stays above half of `limits.httpDecodedBytesMax`, where requests begin to wait',
  },
  checkpoints: {
    name: 'odradek_http_event_checkpoints_total',
    type: 'counter',
    labels: [],
    help: 'Checkpoints that this node has written to `__event_cursors`, to keep the ids of Server-Sent Events short',
    worry: 'that topic needs too much disk space; lower its `retention.ms`',
  },
  idempotencyKeys: {
    name: 'odradek_http_idempotency_keys',
    type: 'gauge',
    labels: [],
    help: `The cluster's idempotency keys that this node holds in memory. Those written at feature level ${FEATURE_LEVEL.indexedIdempotencyKeys} need none`,
    worry: 'it nears half of `limits.idempotencyKeysMax`',
  },
} as const satisfies Record<string, Metric>;
