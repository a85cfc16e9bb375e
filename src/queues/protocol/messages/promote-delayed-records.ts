import { api } from '../../../core/protocol/api.ts';
import { bool, string, struct } from '../../../core/protocol/schema.ts';

/**
 * Moves the untracked jobs with an id from a delay topic to their targets now. The topic's leader serves it, and
 * responds once they have left the delay topic.
 */
export const PromoteDelayedRecords = api({
  key: 10021,
  name: 'PromoteDelayedRecords',
  since: 18,
  access: [{ operation: 'write', on: 'topic', named: 'topic' }],
  request: struct({ topic: string(), id: string() }),
  response: struct({ promoted: bool() }),
});
