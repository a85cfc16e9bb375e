import { api } from '../api.ts';
import { array, bool, int32, int64, string, struct } from '../schema.ts';

/** Gives up the corrupt records that a partition's leader knows of, so that readers and followers skip them. */
export const AcceptRecordLoss = api({
  key: 10067,
  name: 'AcceptRecordLoss',
  since: 15,
  access: [{ operation: 'delete', on: 'topic', named: 'topic' }],
  request: struct({
    topic: string(),
    partition: int32(),
    /** Only lists the ranges. */
    validateOnly: bool(),
  }),
  response: struct({ ranges: array(struct({ baseOffset: int64(), endOffset: int64() })) }),
});
