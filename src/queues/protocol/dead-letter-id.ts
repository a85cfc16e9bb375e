/** The job id of a dead letter, on which a leader's index and its clients must agree. */

import { crc32c } from '../../core/protocol/bytes/crc32c.ts';
import { DEAD_LETTER_HEADER } from '../../core/protocol/topics/dead-letter-headers.ts';
import { JOB_ID_HEADER, positionalJobId } from './delay-headers.ts';
import { textBytes } from './job-tracking.ts';

/** The headers that determine the id. */
export const DEAD_LETTER_ID_HEADERS: readonly string[] = [
  JOB_ID_HEADER,
  DEAD_LETTER_HEADER.topic,
  DEAD_LETTER_HEADER.partition,
  DEAD_LETTER_HEADER.offset,
];

/** Returns 0 for a missing or invalid header. */
export const headerInteger = (text = ''): number => Number(/^\d{1,15}$/.exec(text)?.[0] ?? 0);

/** Returns the job id of the record at a position. `text` returns the record's last header with a name. */
export function deadLetterId(
  at: { readonly topic: string; readonly partition: number },
  offset: number,
  text: (name: string) => string | undefined,
): string {
  const [id, topic, partition, sourceOffset] = DEAD_LETTER_ID_HEADERS.map(text);
  if (id !== undefined) return id;
  return topic === undefined
    ? positionalJobId(at.topic, at.partition, offset)
    : positionalJobId(topic, headerInteger(partition), headerInteger(sourceOffset));
}

export const deadLetterIdHash = (id: string): number => crc32c(textBytes(id)) | 0;
