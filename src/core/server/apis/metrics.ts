import { counter, gauge } from '../../platform/metrics/declare.ts';

export const BROKER_METRICS = {
  rejections: counter('odradek_refusals_total', {
    labels: ['api', 'error'],
    help: 'Rejected requests, or rejected parts of requests such as a topic or partition',
    worry:
      'an error other than those of a leader change (NOT_LEADER_OR_FOLLOWER, FENCED_LEADER_EPOCH) keeps growing',
  }),
  deniedRequests: counter('odradek_denied_requests_total', {
    labels: ['api'],
    help: 'Requests that were denied, wholly or in part, for lack of authentication or of an ACL',
    worry: 'it keeps growing: the log lines with `audit: "denied"` name the principal and the resource',
  }),
  administrativeChanges: counter('odradek_administrative_changes_total', {
    labels: ['api'],
    help: 'Changes to topics, configs, ACLs, users, quotas, groups and voters that clients made through this node',
  }),
  auditLines: counter('odradek_audit_lines_total', {
    labels: ['audit'],
    help: 'Lines of the audit log, by their `audit` field, without the summaries of repeated events',
  }),
  throttles: counter('odradek_client_throttles_total', {
    labels: ['quota'],
    help: 'Responses that throttled a client for exceeding its quota',
  }),
  decompressionRejections: counter('odradek_decompression_rejections_total', {
    labels: ['scope'],
    help: 'Produced batches rejected by limits.decompressedBytesMax, by the scope of the limit: batch, request or node',
    worry: 'it keeps growing: a producer sends decompression bombs, or the limit is too low',
  }),
  compressionBatches: counter('odradek_topic_compression_batches_total', {
    labels: ['outcome'],
    help: "Produced batches whose codec differs from the topic's compression.type, by outcome: converted, too_large or failed (both are stored as sent), or rejected (the queue is full; producers retry)",
    worry: "rejected keeps growing: let the producers compress with the topic's codec, or lower its level",
  }),
  compressionBytes: counter('odradek_topic_compression_bytes_total', {
    labels: ['form'],
    help: "The size of the batches that were converted to the topic's compression.type, by form: sent or stored",
  }),
  compressionQueueBytes: gauge('odradek_topic_compression_queue_bytes', {
    help: 'The uncompressed size of the batches that wait for the compression thread',
    worry: 'it stays above a few MiB: the thread is saturated, and batches are rejected from 128 MiB on',
  }),
  schemaRejections: counter('odradek_schema_validation_rejections_total', {
    labels: ['reason'],
    help: 'Produced batches that failed schema validation, by reason: missing_id, unknown_id, or unavailable (the registry is down; producers retry)',
    worry:
      'it keeps growing: a producer uses the wrong serializer or subject, or the topic _schemas cannot be read',
  }),
  keyPatternProblems: counter('odradek_key_pattern_problems_total', {
    labels: ['reason'],
    help: 'Authentications for which a key pattern of an ACL could not use a claim, by reason: missing, type, separator, reserved, limit or feature_level',
    worry: 'users are denied their keys: the log names the pattern and the claim',
  }),
  failedAuthentications: counter('odradek_failed_logins_total', {
    labels: ['reason'],
    help: 'Failed SASL and HTTP authentications, by reason: invalid (credentials), rate-limited (loginFailureRatePerAddressMax), or a token that could not be checked (issuerUnavailable)',
    worry: 'it keeps growing: a client has outdated credentials, or somebody is guessing passwords',
  }),
  expiredSessions: counter('odradek_ended_logins_total', {
    help: 'Connections closed because the client did not re-authenticate before its session expired',
    worry: 'it keeps growing: a client cannot renew its credentials, or does not support re-authentication',
  }),
  revokedSessions: counter('odradek_revoked_sessions_total', {
    labels: ['reason'],
    help: 'Sessions that the node ended: `revoked` with their credential or by an operator, or `isolated` because it lost contact with the quorum',
    worry: '`isolated` grows: check the network between this node and the controller',
  }),
  hangingTransactions: counter('odradek_hanging_transactions_total', {
    help: 'Hanging transactions that were aborted: still open in a partition, but already completed by the coordinator',
    worry:
      'it grows: partitions are losing the tail of their logs, through power failures with flush=os or unclean elections',
  }),
  fetchSessions: gauge('odradek_fetch_sessions', {
    help: 'Cached incremental fetch sessions of Kafka consumers (KIP-227)',
  }),
  fetchSessionPartitions: gauge('odradek_fetch_session_partitions', {
    help: 'Partitions in all fetch sessions',
  }),
  fetchSessionEvictions: counter('odradek_fetch_session_evictions_total', {
    help: 'Fetch sessions evicted from the cache; their consumers fall back to a full fetch',
    worry: 'it keeps growing: there are more consumers than the session cache can hold',
  }),
} as const;
