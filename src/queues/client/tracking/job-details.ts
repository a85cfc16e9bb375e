/** What the CLI and the console show of a job beyond its status. */

import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import type { RecordHeader } from '../../../core/protocol/records/record-batch-builder.ts';
import { JOB_NAME_HEADER, STACKS_HEADER } from '../../protocol/job-tracking.ts';
import type { JobStatus } from './job-status.ts';

const textOf = (headers: readonly RecordHeader[], name: string): string | undefined => {
  const value = headers.findLast(({ key }) => key === name)?.value;
  return value ? new TextDecoder().decode(value) : undefined;
};

export const nameOf = (
  status: JobStatus | undefined,
  headers: readonly RecordHeader[] = [],
): string | undefined => status?.name || textOf(headers, JOB_NAME_HEADER);

/** Returns the stack trace of the last failed attempt at a job that BullMQ has added. */
export function lastStackOf(headers: readonly RecordHeader[] = []): string | undefined {
  try {
    const stack: unknown = JSON.parse(textOf(headers, STACKS_HEADER) ?? '[]').at(-1);
    return typeof stack === 'string' ? stack : undefined;
  } catch {
    // Any producer can write the header.
    return undefined;
  }
}

/** Returns an empty log if the cluster is below feature level 21, or if the caller may read only some keys. */
export function withoutLog(error: unknown): string[] {
  if (
    error instanceof KafkaError &&
    ['UNSUPPORTED_VERSION', 'TOPIC_AUTHORIZATION_FAILED'].includes(error.code)
  )
    return [];
  throw error;
}
