import { api } from '../../../core/protocol/api.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { array, int32, int64, string, struct } from '../../../core/protocol/schema.ts';

export const DEAD_LETTER_IDS_PER_REQUEST_MAX = 10_000;

/** Finds the records of a dead-letter partition that may have one of some job ids. Its leader serves it. */
export const FindDeadLetters = api({
  key: 10013,
  name: 'FindDeadLetters',
  since: FEATURE_LEVEL.jobLookups,
  access: [{ operation: 'read', on: 'topic', named: 'topic' }],
  request: struct({
    topic: string(),
    partition: int32(),
    fromOffset: int64(),
    /** The result of `deadLetterIdHash` for each id. */
    idHashes: array(int32(), DEAD_LETTER_IDS_PER_REQUEST_MAX),
  }),
  response: struct({
    /** Ascending. The caller must check the records, which can be aborted, removed or have another id. */
    offsets: array(int64()),
    /**
     * The result is complete below this offset. Another request continues the search. If that does not raise the
     * offset, the caller must read the remaining records itself.
     */
    endOffset: int64(),
  }),
});
