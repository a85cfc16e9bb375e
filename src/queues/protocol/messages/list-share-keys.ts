import { api, type RequestOf, type ResponseOf } from '../../../core/protocol/api.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { array, bool, bytes, int32, int64, string, struct } from '../../../core/protocol/schema.ts';

/** Each listed key can cost the leader the read of one batch. */
export const LISTED_KEYS_MAX = 100;
/** Longer keys are truncated. */
export const LISTED_KEY_BYTES_MAX = 1_024;

/** Lists the keys with the most unfinished records in one partition of a fair queue. Only its leader knows them. */
export const ListShareKeys = api({
  key: 10092,
  name: 'ListShareKeys',
  since: FEATURE_LEVEL.keyFairness,
  access: [
    { operation: 'describe', on: 'group', named: 'groupId' },
    { operation: 'read', on: 'topic', named: 'topic' },
  ],
  request: struct({
    groupId: string(),
    topic: string(),
    partition: int32(),
    keysMax: int32(),
    /** If there are any, only these keys are counted, and their bytes are not returned. */
    hashes: array(int64()),
  }),
  response: struct({
    keys: array(
      struct({
        hash: int64(),
        key: bytes().nullable(),
        waiting: int64(),
        running: int64(),
        retrying: int64(),
        /** The end of the key's postponement or of its used-up rate limit, or 0. */
        limitedUntilMs: int64(),
      }),
    ),
    hasMore: bool(),
    /** False if the counts lack records that are not indexed yet, or include discarded ones. */
    isExact: bool(),
  }),
});

export type ListShareKeysRequest = RequestOf<typeof ListShareKeys>;
export type ListShareKeysResponse = ResponseOf<typeof ListShareKeys>;
export type ListedShareKey = ListShareKeysResponse['keys'][number];

/** Returns the number by which keys are ranked. */
export const backlogOf = (key: Pick<ListedShareKey, 'waiting' | 'running' | 'retrying'>): number =>
  key.waiting + key.running + key.retrying;
