import { api } from '../api.ts';
import { bool, int32, int64, string, struct } from '../schema.ts';

/** Counts the committed records of one partition, from an offset to the last stable offset. */
export const CountRecords = api({
  key: 10011,
  name: 'CountRecords',
  since: 12,
  access: [{ operation: 'read', on: 'topic', named: 'topic' }],
  request: struct({ topic: string(), partition: int32(), fromOffset: int64() }),
  response: struct({
    /** The requested offset, or the log start offset if that is higher. */
    fromOffset: int64(),
    count: int64(),
    /** False if the leader has not read the whole range yet. Repeating the request continues the count. */
    isExact: bool(),
  }),
});
