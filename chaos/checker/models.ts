import type { Model } from './linearizability.ts';

/** A creation, deletion or lookup of one topic name. */
export type TopicCall =
  /** `id` is missing if the response was lost. */
  | { readonly did: 'create' | 'delete'; readonly id?: string }
  | { readonly found: 'exists' | 'missing' }
  | { readonly found: 'id'; readonly id: string };

const MISSING = 'missing';
/** The topic exists, but its id is unknown because the response to its creation was lost. */
const SOME_ID = 'some id';

/** Models one topic name. The state is either `MISSING` or the topic's id. */
export const topicModel: Model<string, TopicCall> = {
  initial: MISSING,
  step(state, call) {
    if ('found' in call) {
      if ((call.found === 'missing') !== (state === MISSING)) return undefined;
      return call.found === 'id' ? bound(state, call.id) : state;
    }
    if (call.did === 'create') return state === MISSING ? (call.id ?? SOME_ID) : undefined;
    if (state === MISSING) return undefined;
    return call.id === undefined || bound(state, call.id) !== undefined ? MISSING : undefined;
  },
  keyOf: (state) => state,
};

/** Returns the observed id if it matches the state. An unknown id matches any id. */
const bound = (state: string, id: string) => (state === SOME_ID || state === id ? id : undefined);

export type OffsetCall = { readonly committed: number } | { readonly fetched: number };

export const NOTHING_COMMITTED = -1;

/** Models a group's committed offset for one partition as a register. */
export const offsetModel: Model<number, OffsetCall> = {
  initial: NOTHING_COMMITTED,
  step(state, call) {
    if ('committed' in call) return call.committed;
    return call.fetched === state ? state : undefined;
  },
  keyOf: String,
};
