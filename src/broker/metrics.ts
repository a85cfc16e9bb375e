import type { Metric } from '../platform/ports.ts';

export const BROKER_METRICS = {
  refusals: {
    name: 'odradek_refusals_total',
    type: 'counter',
    labels: ['api', 'error'],
    help: 'Requests, or parts of them (a partition, a topic), that were refused',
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
  throttles: {
    name: 'odradek_client_throttles_total',
    type: 'counter',
    labels: ['quota'],
    help: 'Answers that told a client to wait, because it was beyond its quota',
  },
  decompressionRejections: {
    name: 'odradek_decompression_rejections_total',
    type: 'counter',
    labels: ['scope'],
    help: 'Produced batches that were rejected by limits.decompressedBytesMax: for the batch, the request or the node',
    worry: 'it keeps growing: a producer sends decompression bombs, or the limit is too low',
  },
  schemaRejections: {
    name: 'odradek_schema_validation_rejections_total',
    type: 'counter',
    labels: ['reason'],
    help: 'Produced batches that failed schema validation: missing_id, unknown_id, or unavailable (the registry; producers retry)',
    worry:
      'it keeps growing: a producer uses the wrong serializer or subject, or the topic _schemas cannot be read',
  },
  failedLogins: {
    name: 'odradek_failed_logins_total',
    type: 'counter',
    labels: ['reason'],
    help: 'Failed authentications by SASL or HTTP: checked (credentials), or rejected unchecked (loginFailureRatePerAddressMax)',
    worry: 'it keeps growing: a client has outdated credentials, or somebody is guessing passwords',
  },
  endedLogins: {
    name: 'odradek_ended_logins_total',
    type: 'counter',
    help: 'Connections that were closed because their clients did not log in again in time',
    worry: 'it keeps growing: a client cannot renew its login, or is too old to do so',
  },
  hangingTransactions: {
    name: 'odradek_hanging_transactions_total',
    type: 'counter',
    help: 'Transactions that a partition held open and that were over for their coordinator; they were aborted there',
    worry:
      'it grows: partitions lose the end of their logs, by a loss of power with flush=os or unclean elections',
  },
  fetchSessions: {
    name: 'odradek_fetch_sessions',
    type: 'gauge',
    help: "Fetch sessions of Kafka's consumers (KIP-227): partitions that they need not name again in each fetch",
  },
  fetchSessionPartitions: {
    name: 'odradek_fetch_session_partitions',
    type: 'gauge',
    help: 'Partitions in all fetch sessions',
  },
  fetchSessionEvictions: {
    name: 'odradek_fetch_session_evictions_total',
    type: 'counter',
    help: 'Fetch sessions that made room for others; their consumers name all partitions again',
    worry: 'it keeps growing: there are more consumers than sessions',
  },
} satisfies Record<string, Metric>;
