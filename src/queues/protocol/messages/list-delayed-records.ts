import { api } from '../../../core/protocol/api.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { array, bool, bytes, int32, int64, string, struct } from '../../../core/protocol/schema.ts';

export const DELAYED_IDS_PER_REQUEST_MAX = 1_000;
export const DELAYED_PAGE_ENTRIES_MAX = 10_000;

/** Lists one page of the jobs or schedules in a delay topic, in due order. The topic's leader serves it. */
export const ListDelayedRecords = api({
  key: 10020,
  name: 'ListDelayedRecords',
  since: 12,
  access: [{ operation: 'read', on: 'topic', named: 'topic' }],
  request: struct({
    topic: string(),
    schedules: bool(),
    /** The position from the previous response. Both fields are -1 for the first page. */
    afterDueMs: int64(),
    afterOffset: int64(),
    /** Lists only the jobs in a long backoff. An older leader lists all jobs. */
    retries: bool().optional().sinceProtocol(18, { ignorable: true }),
    /** Lists only the jobs in a long backoff that have one of these ids. */
    ids: array(string(), DELAYED_IDS_PER_REQUEST_MAX).optional().sinceProtocol(18),
    /** Lets the leader omit the entries that have another key and job id. The caller must still filter them. */
    id: bytes().nullable().optional().sinceProtocol(FEATURE_LEVEL.jobLookups, { ignorable: true }),
    /** The maximum number of entries. With 0, or an older leader, it is 1,000. */
    limit: int32().optional().sinceProtocol(FEATURE_LEVEL.jobLookups, { ignorable: true }),
  }),
  response: struct({
    entries: array(
      struct({
        key: bytes(),
        value: bytes().nullable(),
        headers: array(struct({ key: string(), value: bytes().nullable() })),
        dueMs: int64(),
        timestamp: int64().optional().sinceProtocol(FEATURE_LEVEL.allJobs, { ignorable: true }),
      }),
    ),
    /** The position for the next request. Both fields are -1 on the last page. */
    afterDueMs: int64(),
    afterOffset: int64(),
  }),
});
