import { counter, gauge } from '../core/platform/metrics/declare.ts';
import { FEATURE_LEVEL } from '../core/protocol/feature-levels.ts';

export const HTTP_API_METRICS = {
  requests: counter('odradek_http_requests_total', {
    labels: ['operation', 'status'],
    help: 'Requests to the HTTP API, by OpenAPI operation id and HTTP status',
    worry: 'the statuses 429 or 503 keep growing',
  }),
  errors: counter('odradek_http_errors_total', {
    labels: ['code'],
    help: 'Errors of the HTTP API, including those that it reports within a response of status 200',
    worry: 'it keeps growing',
  }),
  retries: counter('odradek_http_retries_total', {
    labels: [],
    help: 'Requests to partition leaders that the HTTP API retried',
    worry: 'it grows without a failover',
  }),
  decodedBytes: gauge('odradek_http_decoded_bytes', {
    labels: ['callers'],
    help: 'The estimated memory for parsed bodies and decompressed batches of the HTTP API, for `services` and `end_users`',
    worry: 'it stays above half of `limits.httpDecodedBytesMax`, where requests begin to wait',
  }),
  checkpoints: counter('odradek_http_event_checkpoints_total', {
    labels: [],
    help: 'Checkpoints that this node has written to `__event_cursors`, to keep the ids of Server-Sent Events short',
    worry: 'that topic needs too much disk space; lower its `retention.ms`',
  }),
  idempotencyKeys: gauge('odradek_http_idempotency_keys', {
    labels: [],
    help: `The cluster's idempotency keys that this node holds in memory. Those written at feature level ${FEATURE_LEVEL.indexedIdempotencyKeys} need none`,
    worry: 'it nears half of `limits.idempotencyKeysMax`',
  }),
} as const;
