/**
 * The advice attached to each `KafkaError`. Most errors use the generic text for their action. `SPECIFIC`
 * covers errors that need the user to intervene.
 */

import type { ErrorAction, ErrorName } from './error-table.ts';

const BY_ACTION: Readonly<Record<ErrorAction, string>> = {
  none: 'No action is needed: the requested state already holds.',
  'refresh-metadata':
    'The client refreshes its metadata and retries. If the error persists, check that the broker is up and reachable.',
  rejoin:
    'The consumer rejoins the group automatically. Records after the last committed offset are delivered again.',
  retry:
    "Try again later. The client retries automatically until its timeout. If the error persists, check the broker's log.",
  'give-up': "Correct the request as the error message says. The broker's log may have details.",
};

const AUTHORIZE =
  'Ask an administrator for the permission or a role (`odradek acls grant`), or authenticate as another principal.';
const TRANSACTION = 'Abort the transaction and begin a new one.';
const FENCED =
  'Close this producer, because it has been fenced. Give each running instance a unique transactional id.';
const ONE_MEMBER =
  'Give each running member a unique groupInstanceId, or wait until the other member has left the group.';

const SPECIFIC: { readonly [name in ErrorName]?: string } = {
  UNKNOWN_SERVER_ERROR: "Check the broker's log for a bug or a problem in its environment.",
  SECURITY_DISABLED: 'Enable security.acls on the nodes.',
  INVALID_TRANSACTION_TIMEOUT: 'Lower the transaction timeout, or raise limits.transactionMaxTimeoutMs.',
  INVALID_SESSION_TIMEOUT:
    'Use a timeout between limits.groupMinSessionTimeoutMs and limits.groupMaxSessionTimeoutMs.',
  LISTENER_NOT_FOUND: 'Configure the same listener names on every node.',
  OFFSET_OUT_OF_RANGE: 'Seek to an offset that exists, or set autoOffsetReset to earliest or latest.',
  END_OFFSET_CHANGED:
    'Read the records that other producers have appended, then retry with the new end offset if the write is still valid.',
  WRONG_PARTITION:
    'Let the default partitioner choose the partition. An ACL with a key pattern allows no other.',
  CORRUPT_MESSAGE:
    'Retry, because the data may have been corrupted in transit. If the error persists, seek past the offset, or see `odradek topics accept-loss`.',
  UNKNOWN_TOPIC_OR_PARTITION: 'Check the topic name and the partition number, or create the topic.',
  MESSAGE_TOO_LARGE: 'Send smaller records, or raise max.message.bytes of the topic.',
  OFFSET_METADATA_TOO_LARGE: 'Commit with a shorter metadata string, or raise limits.offsetMetadataBytesMax.',
  NETWORK_EXCEPTION: 'Check that the broker is up and reachable. The request may still have taken effect.',
  INVALID_TOPIC_EXCEPTION: 'Use at most 249 letters, digits, dots, dashes and underscores.',
  RECORD_LIST_TOO_LARGE: 'Send smaller batches, or raise segment.bytes of the topic.',
  NOT_ENOUGH_REPLICAS:
    'Unless the error names a planned switch or a limit, bring replicas back into sync, or lower min.insync.replicas of the topic.',
  NOT_ENOUGH_REPLICAS_AFTER_APPEND:
    'Bring replicas back into sync. The record was appended but is not yet sufficiently replicated.',
  INCONSISTENT_GROUP_PROTOCOL:
    'Configure all members of the group with the same protocol type and a common assignor.',
  INVALID_GROUP_ID: 'Give the group a name that is not empty and within limits.groupIdBytesMax.',
  TOPIC_AUTHORIZATION_FAILED: AUTHORIZE,
  GROUP_AUTHORIZATION_FAILED: AUTHORIZE,
  CLUSTER_AUTHORIZATION_FAILED: AUTHORIZE,
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED: AUTHORIZE,
  DELEGATION_TOKEN_AUTHORIZATION_FAILED: AUTHORIZE,
  SASL_AUTHENTICATION_FAILED: 'Check the username and the password or token.',
  INVALID_TIMESTAMP:
    "Use milliseconds since the Unix epoch, and check the producer's and broker's clocks. Otherwise raise the topic's message.timestamp.after.max.ms or message.timestamp.before.max.ms.",
  UNSUPPORTED_VERSION: 'Upgrade the older of the client and the cluster.',
  TOPIC_ALREADY_EXISTS: 'Use the existing topic, choose another name, or delete it first.',
  INVALID_PARTITIONS:
    'Request at least one partition. The partition count of an existing topic can only be increased.',
  INVALID_REPLICATION_FACTOR:
    'Use a replication factor between 1 and the number of live brokers, or start more brokers.',
  INVALID_CONFIG: 'Correct the config key or value named in the error message.',
  OUT_OF_ORDER_SEQUENCE_NUMBER:
    'The producer continues with a new epoch automatically. You can resend the records that failed.',
  INVALID_PRODUCER_EPOCH: FENCED,
  PRODUCER_FENCED: FENCED,
  INVALID_TXN_STATE: TRANSACTION,
  INVALID_PRODUCER_ID_MAPPING: `${TRANSACTION} Outside a transaction, create a new producer.`,
  TRANSACTION_ABORTABLE: TRANSACTION,
  KAFKA_STORAGE_ERROR: "Check the broker's disk. Its partitions move to other replicas.",
  NON_EMPTY_GROUP: 'Stop the members of the group first.',
  GROUP_ID_NOT_FOUND:
    'Check the group id. A group with no members and no committed offsets is deleted automatically.',
  UNSUPPORTED_COMPRESSION_TYPE:
    'Use gzip, snappy, lz4 or zstd, and check that the codec can be loaded on this platform.',
  GROUP_MAX_SIZE_REACHED: 'Stop members, or raise limits.groupMembersMax.',
  POLICY_VIOLATION:
    "See the message or the broker's log. For a topic, check topicPolicy. For a new group or transactional id, delete unused groups or raise limits.groupsMax, limits.transactionalIdsMax or their limits per principal. For ListTransactions, add a filter or raise limits.transactionsListedMax.",
  INVALID_RECORD_STATE:
    'The lock has expired or the leader has changed, so the record will be delivered again. Renew locks, or raise share.record.lock.duration.ms.',
  SHARE_SESSION_LIMIT_REACHED: 'Stop unused workers, or raise limits.shareSessionsMax.',
  FENCED_INSTANCE_ID: ONE_MEMBER,
  UNRELEASED_INSTANCE_ID: ONE_MEMBER,
  GROUP_SUBSCRIBED_TO_TOPIC: 'Unsubscribe the group from the topic first.',
  THROTTLING_QUOTA_EXCEEDED: 'Request fewer changes at a time, and try again later.',
  INCONSISTENT_CLUSTER_ID: 'Check the configured addresses: they point to a different cluster.',
  DUPLICATE_BROKER_REGISTRATION: 'Give each broker a unique id.',
  UNSUPPORTED_ASSIGNOR: 'Use the uniform or range assignor.',
  INVALID_REGULAR_EXPRESSION: 'Correct the regular expression, which must use RE2 syntax.',
};

export function adviceFor(name: ErrorName, action: ErrorAction): string {
  return SPECIFIC[name] ?? BY_ACTION[action];
}
