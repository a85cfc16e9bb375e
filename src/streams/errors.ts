/** The errors of topologies, operators and state stores. */

import { string } from '../core/client/serde.ts';
import { asError, asText } from '../core/platform/as-error.ts';
import { registerTwin } from '../core/platform/process/twin-classes.ts';

/** A topology cannot be built as written. The message gives the cause and the remedy. */
export class TopologyError extends Error {
  /** The name of the error class. */
  override readonly name = 'TopologyError';
  /** The kind of failure. */
  readonly code = 'INVALID_TOPOLOGY';
}
registerTwin('TopologyError', TopologyError);

/** The state in memory has exceeded `stateBytesMax`. The application stops under every error policy. */
export class StateLimitError extends Error {
  /** The name of the error class. */
  override readonly name = 'StateLimitError';
  /** The kind of failure. */
  readonly code = 'STATE_LIMIT_EXCEEDED';
}
registerTwin('StateLimitError', StateLimitError);

interface Position {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
}

/** What a record of a repartition topic has in addition. */
export interface Repartitioned {
  /** The result of `originOf`, or null if the record does not stem from one input record. */
  origin?: Uint8Array | null;
}

/** Encodes the position of the input record from which a record stems. */
export const originOf = (record: Position & Repartitioned): Uint8Array | null =>
  record.origin === undefined
    ? string.serialize(`${record.topic} ${record.partition} ${record.offset}`, '')
    : record.origin;

const lenient = new TextDecoder();

function inputOf(at: Position & Repartitioned): Position {
  const [, topic, partition, offset] =
    (at.origin && /^(\S+) (\d+) (\d+)$/.exec(lenient.decode(at.origin))) ?? [];
  return topic ? { topic, partition: Number(partition), offset: Number(offset) } : at;
}

const describe = ({ topic, partition, offset }: Position): string =>
  `topic ${topic}, partition ${partition}, offset ${offset}`;

const KEY_BYTES_SHOWN = 200;
const POLICY = "set onError to 'skip' or a dead letter topic";

type Failed = Position & Repartitioned & { readonly key?: Uint8Array | null; readonly isResult?: boolean };

function messageOf(code: ProcessingError['code'], at: Failed, cause: unknown): string {
  const what = code === 'OPERATOR_FAILED' ? 'an operator failed' : 'cannot decode the record';
  const reason = asText(asError(cause).message);
  if (at.origin === undefined && !at.isResult) return `${what} at ${describe(at)}: ${reason}`;
  const remedy = `so a filter on the input cannot remove it. Make the failing function handle it, or ${POLICY}`;
  if (at.origin)
    return `${what} at ${describe(inputOf(at))}: ${reason}. The record has already been repartitioned (${describe(at)}), ${remedy}`;
  const key = at.key
    ? `the key ${JSON.stringify(lenient.decode(at.key.subarray(0, KEY_BYTES_SHOWN)))}`
    : 'no key';
  return at.isResult
    ? `${what} on a result with ${key}, after ${describe(at)}: ${reason}. The result comes from stored state, ${remedy}`
    : `${what} on a result with ${key}, at ${describe(at)}: ${reason}. The result has already been repartitioned, ${remedy}`;
}

/** A record could not be decoded, or an operator threw `cause`. */
export class ProcessingError extends Error {
  /** The name of the error class. */
  override readonly name = 'ProcessingError';
  /** The kind of failure. */
  readonly code: 'DESERIALIZATION_FAILED' | 'OPERATOR_FAILED';
  /** The topic of the input record. Behind a repartition, it is still the topic that the application reads. */
  readonly topic: string;
  /** The partition of the input record. */
  readonly partition: number;
  /** The offset of the input record. For a closed window or a timer, the last offset processed, or -1. */
  readonly offset: number;

  /** Creates the error. Applications normally only catch it. */
  constructor(
    code: ProcessingError['code'],
    at: { topic: string; partition: number; offset: number },
    cause: unknown,
  ) {
    super(messageOf(code, at, cause), { cause });
    const input = inputOf(at);
    this.code = code;
    this.topic = input.topic;
    this.partition = input.partition;
    this.offset = input.offset;
  }
}
registerTwin('ProcessingError', ProcessingError);
