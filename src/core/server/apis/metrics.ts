import type { Metric } from '../../platform/ports.ts';

export const BROKER_METRICS = {
  rejections: {
    name: 'odradek_refusals_total',
    type: 'counter',
    labels: ['api', 'error'],
    help: 'Rejected requests, or rejected parts of requests such as a topic or partition',
    worry:
      'an error other than those of a leader change (NOT_LEADER_OR_FOLLOWER, FENCED_LEADER_EPOCH) keeps growing',
  },
  deniedRequests: {
    name: 'odradek_denied_requests_total',
    type: 'counter',
    labels: ['api'],
    help: 'Requests that were denied, wholly or in part, for lack of authentication or of an ACL',
    worry: 'it keeps growing: the log lines with `audit: "denied"` name the principal and the resource',
  },
  administrativeChanges: {
    name: 'odradek_administrative_changes_total',
    type: 'counter',
    labels: ['api'],
    help: 'Changes to topics, configs, ACLs, users, quotas, groups and voters that clients made through this node',
  },
  auditLines: {
    name: 'odradek_audit_lines_total',
    type: 'counter',
    labels: ['audit'],
    help: 'Lines of the audit log, by their `audit` field, without the summaries of repeated events',
  },
  throttles: {
    name: 'odradek_client_throttles_total',
    type: 'counter',
    labels: ['quota'],
    help: 'Responses that throttled a client for exceeding its quota',
  },
  decompressionRejections: {
    name: 'odradek_decompression_rejections_total',
    type: 'counter',
    labels: ['scope'],
    help: 'Produced batches rejected by limits.decompressedBytesMax, by the scope of the limit: batch, request or node',
    worry: 'it keeps growing: a producer sends decompression bombs, or the limit is too low',
  },
  compressionBatches: {
    name: 'odradek_topic_compression_batches_total',
    type: 'counter',
    labels: ['outcome'],
    help: "Produced batches whose codec differs from the topic's compression.type, by outcome: converted, too_large or failed (both are stored as sent), or rejected (the queue is full; producers retry)",
    worry: "rejected keeps growing: let the producers compress with the topic's codec, or lower its level",
  },
  compressionBytes: {
    name: 'odradek_topic_compression_bytes_total',
    type: 'counter',
    labels: ['form'],
    help: "The size of the batches that were converted to the topic's compression.type, by form: sent or stored",
  },
  compressionQueueBytes: {
    name: 'odradek_topic_compression_queue_bytes',
    type: 'gauge',
    help: 'The uncompressed size of the batches that wait for the compression thread',
    worry: 'it stays above a few MiB: the thread is saturated, and batches are rejected from 128 MiB on',
  },
  schemaRejections: {
    name: 'odradek_schema_validation_rejections_total',
    type: 'counter',
    labels: ['reason'],
    help: 'Produced batches that failed schema validation, by reason: missing_id, unknown_id, or unavailable (the registry is down; producers retry)',
    worry:
      'it keeps growing: a producer uses the wrong serializer or subject, or the topic _schemas cannot be read',
  },
  keyPatternProblems: {
    name: 'odradek_key_pattern_problems_total',
    type: 'counter',
    labels: ['reason'],
    help: 'Authentications for which a key pattern of an ACL could not use a claim, by reason: missing, type, separator, reserved, limit or feature_level',
    worry: 'users are denied their keys: the log names the pattern and the claim',
  },
  failedAuthentications: {
    name: 'odradek_failed_logins_total',
    type: 'counter',
    labels: ['reason'],
    help: 'Failed SASL and HTTP authentications, by reason: invalid (credentials), rate-limited (loginFailureRatePerAddressMax), or a token that could not be checked (issuerUnavailable)',
    worry: 'it keeps growing: a client has outdated credentials, or somebody is guessing passwords',
  },
  expiredSessions: {
    name: 'odradek_ended_logins_total',
    type: 'counter',
    help: 'Connections closed because the client did not re-authenticate before its session expired',
    worry: 'it keeps growing: a client cannot renew its credentials, or does not support re-authentication',
  },
  revokedSessions: {
    name: 'odradek_revoked_sessions_total',
    type: 'counter',
    labels: ['reason'],
    help: 'Sessions that the node ended: `revoked` with their credential or by an operator, or `isolated` because it lost contact with the quorum',
    worry: '`isolated` grows: check the network between this node and the controller',
  },
  hangingTransactions: {
    name: 'odradek_hanging_transactions_total',
    type: 'counter',
    help: 'Hanging transactions that were aborted: still open in a partition, but already completed by the coordinator',
    worry:
      'it grows: partitions are losing the tail of their logs, through power failures with flush=os or unclean elections',
  },
  fetchSessions: {
    name: 'odradek_fetch_sessions',
    type: 'gauge',
    help: 'Cached incremental fetch sessions of Kafka consumers (KIP-227)',
  },
  fetchSessionPartitions: {
    name: 'odradek_fetch_session_partitions',
    type: 'gauge',
    help: 'Partitions in all fetch sessions',
  },
  fetchSessionEvictions: {
    name: 'odradek_fetch_session_evictions_total',
    type: 'counter',
    help: 'Fetch sessions evicted from the cache; their consumers fall back to a full fetch',
    worry: 'it keeps growing: there are more consumers than the session cache can hold',
  },
} satisfies Record<string, Metric>;
