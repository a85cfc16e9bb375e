import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CLIENT_ADVICE, type ClientErrorCode } from '../../src/core/client/error-advice.ts';
import { adviceFor } from '../../src/core/protocol/errors/error-advice.ts';
import { ERRORS } from '../../src/core/protocol/errors/errors.ts';
import { markdownTable } from './markdown.ts';

/** The meaning of each `ClientError` code. */
const CLIENT_MEANING: Readonly<Record<ClientErrorCode, string>> = {
  ABORTED: "The call's AbortSignal was aborted.",
  BUFFER_EXHAUSTED: "The producer's buffer is full, and so is the queue of records waiting for buffer space.",
  CLOSED: 'The producer, consumer, admin or client was closed.',
  COMMIT_FAILED: 'The consumer is no longer a member of its group.',
  MAX_POLL_INTERVAL_EXCEEDED: 'The application did not poll in time, so the consumer left its group.',
  DELIVERY_FAILED: 'A broker rejected the record with a non-retriable error, or the producer was closed.',
  DELIVERY_TIMEOUT: 'The record was not acknowledged within deliveryTimeoutMs.',
  END_OFFSET_CHANGED: "The partition's end offset differs from the record's expectedEndOffset.",
  INVALID_CONFIG: 'An option is invalid.',
  INVALID_RECORD: 'The record is invalid or names a partition that does not exist.',
  INVALID_STATE: "The call is not allowed in the object's current state.",
  JOB_CANCELLED: 'A tracked job was cancelled, replaced or drained.',
  JOB_FAILED:
    'A job whose result is awaited failed permanently or was removed, or its result could not be sent.',
  JOB_NOT_FOUND: 'A job has no status, because it is not tracked or its status has expired.',
  LOCK_LOST: 'A job or share record is no longer locked for this client, and may be delivered again.',
  LOG_TRUNCATED: 'The log was truncated, and lost records that the consumer had already read.',
  NO_OFFSET: 'The group has no committed offset, and the consumer has no offset reset policy.',
  OFFSET_OUT_OF_RANGE:
    "The consumer's position is outside the log, and the consumer has no offset reset policy.",
  SERIALIZATION_FAILED: 'A serializer or deserializer threw an error.',
  TIMED_OUT: 'The call did not complete within its timeout.',
  TOKEN_UNAVAILABLE:
    'The token function failed or returned no token, or the node cannot check the token now.',
  TRANSACTION_FAILED: 'An operation in the transaction failed, so the transaction cannot be committed.',
  TRANSACTION_FENCED:
    'Another producer took over this transactionalId, or the transaction exceeded transactionTimeoutMs.',
  TRANSACTION_OUTCOME_UNKNOWN:
    'The cluster was recovered, restored or replaced before it confirmed a commit, which may have taken effect.',
  TRANSACTION_UNFINISHED: 'The coordinator did not respond within maxBlockMs, so the outcome is unknown.',
};

/** Lists the error codes that the client raises itself. */
export function clientErrorTable(): string {
  const codes = Object.keys(CLIENT_MEANING) as ClientErrorCode[];
  return markdownTable(
    ['code', 'when', 'what to do'],
    codes.map((code) => [`\`${code}\``, CLIENT_MEANING[code], CLIENT_ADVICE[code]]),
  );
}

const SRC = join(import.meta.dirname, '../../src');
/** Files that mention error codes without returning them: client code, and the tables of all Kafka errors. */
const NOT_SERVER_CODE =
  /^(cli|(\w+\/)?client|streams|testing)\/|^core\/protocol\/errors\/error-(table|advice)\.ts$|^core\/transport\/kafka\/kafka-client\.ts$/;

/** Collects the error codes that appear in server code. A node cannot return any other code. */
function returnedCodes(): ReadonlySet<string> {
  const files = readdirSync(SRC, { recursive: true, encoding: 'utf8' }).filter(
    (file) => file.endsWith('.ts') && !NOT_SERVER_CODE.test(file),
  );
  const texts = files.map((file) => readFileSync(join(SRC, file), 'utf8'));
  return new Set(texts.flatMap((text) => text.match(/(?<='|ERROR_CODE\.)[A-Z][A-Z_]+\b/g) ?? []));
}

/** Lists the Kafka error codes that a node can return. */
export function kafkaErrorTable(): string {
  const returned = returnedCodes();
  return markdownTable(
    ['number', 'code', 'retriable', 'meaning', 'what to do'],
    ERRORS.filter(({ name }) => name !== 'NONE' && returned.has(name)).map(
      ({ code, name, retriable, action, message }) => [
        String(code),
        `\`${name}\``,
        retriable ? 'yes' : '',
        message,
        adviceFor(name, action),
      ],
    ),
  );
}
