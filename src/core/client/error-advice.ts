/** The codes of the client's errors, and the advice attached to each. */

/** The codes of `ClientError`. Errors from brokers are `KafkaError`s and use Kafka's error names. */
export type ClientErrorCode =
  | 'ABORTED'
  | 'BUFFER_EXHAUSTED'
  | 'CLOSED'
  | 'COMMIT_FAILED'
  | 'DELIVERY_FAILED'
  | 'DELIVERY_TIMEOUT'
  | 'END_OFFSET_CHANGED'
  | 'INVALID_CONFIG'
  | 'INVALID_RECORD'
  | 'INVALID_STATE'
  | 'JOB_CANCELLED'
  | 'JOB_FAILED'
  | 'JOB_NOT_FOUND'
  | 'LOCK_LOST'
  | 'LOG_TRUNCATED'
  | 'MAX_POLL_INTERVAL_EXCEEDED'
  | 'NO_OFFSET'
  | 'OFFSET_OUT_OF_RANGE'
  | 'SERIALIZATION_FAILED'
  | 'TIMED_OUT'
  | 'TOKEN_UNAVAILABLE'
  | 'TRANSACTION_FAILED'
  | 'TRANSACTION_FENCED'
  | 'TRANSACTION_OUTCOME_UNKNOWN'
  | 'TRANSACTION_UNFINISHED';

/** The suggested remedy for each error code, exposed as `ClientError.advice`. */
export const CLIENT_ADVICE: Readonly<Record<ClientErrorCode, string>> = {
  ABORTED:
    'No action is needed if the abort was intended. Requests that were already sent may still take effect.',
  BUFFER_EXHAUSTED:
    'Await each send(), or await ready() before each one. Alternatively, raise bufferBytesMax or maxBlockMs.',
  CLOSED: 'Create a new instance. Call close() only after all other calls have settled.',
  COMMIT_FAILED:
    'Poll again to rejoin the group and resume from the committed offsets. Process records faster, or raise maxPollIntervalMs.',
  DELIVERY_FAILED: 'See the cause and its advice. If maybeWritten is true, the record may be in the log.',
  DELIVERY_TIMEOUT:
    'Check that the partition has a leader and enough in-sync replicas. If maybeWritten is true, resending may write a duplicate.',
  END_OFFSET_CHANGED:
    'Another producer wrote to the partition first. Read the new records, then retry with the new end offset.',
  INVALID_CONFIG: 'Correct the option that the message names.',
  INVALID_RECORD: 'Correct the record, or add partitions to the topic.',
  INVALID_STATE: 'Correct the call, or the order of the calls, as the message says.',
  JOB_CANCELLED: 'Stop working on the job, or stop waiting for it.',
  JOB_FAILED: "See the worker's error in the message, and the queue's dead letters.",
  JOB_NOT_FOUND: 'Add the job with jobId, or raise statusRetentionMs.',
  LOCK_LOST:
    'Stop working on the record. If locks expire, avoid blocking the event loop or raise the lock duration.',
  LOG_TRUNCATED:
    'The log lost records that were already consumed. Seek to divergentOffset or another valid offset.',
  MAX_POLL_INTERVAL_EXCEEDED:
    'Raise maxPollIntervalMs, or with poll lower pollRecordsMax. Call poll or run again to continue.',
  NO_OFFSET: 'Seek, or set autoOffsetReset to earliest or latest.',
  OFFSET_OUT_OF_RANGE: 'Seek, or set autoOffsetReset to earliest or latest.',
  SERIALIZATION_FAILED:
    'See the cause. To skip the record in a consumer, seek to nextOffset of the error or set onDeserializationError.',
  TIMED_OUT: 'Check the addresses and that brokers are up; try again, or allow more time.',
  TOKEN_UNAVAILABLE:
    'The client retries. If the error persists, check sasl.token and the server that it calls. Return null for a signed-out user.',
  TRANSACTION_FAILED:
    'See the cause. Abort the transaction, as transaction() does, and retry it. Records that were polled inside it are read again. Send those from before it again, or call seekToCommitted().',
  TRANSACTION_FENCED:
    'Close this producer, create a new one and call seekToCommitted() of its consumer. Give each running instance its own transactionalId, or raise transactionTimeoutMs.',
  TRANSACTION_OUTCOME_UNKNOWN:
    'Call abort(), as transaction() does, or replace a fenced producer; neither undoes a commit. Then call seekToCommitted() of its consumer. For other input, check the output before you retry.',
  TRANSACTION_UNFINISHED:
    'The outcome is unknown. Repeat the same commit() or abort() call until the coordinator responds.',
};

export const adviceFor = (code: ClientErrorCode): string => CLIENT_ADVICE[code];
