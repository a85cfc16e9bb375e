/** The topics that a planned switch hands over to a standby, or has handed over. */

import { KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { FREEZE_STATE, freezeFields } from '../../../protocol/messages/freeze.ts';
import { int64, struct } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { type FieldsOf, section } from '../section.ts';
import { topics } from './topics.ts';

const since = FEATURE_LEVEL.standbys;

const records = {
  Freeze: { id: 170, since, fields: struct(freezeFields) },
  RemoveFreeze: { id: 171, since, fields: struct({ freezeId: int64() }) },
};

export interface FreezeImage extends Omit<FieldsOf<typeof records, 'Freeze'>, 'topicIds'> {
  readonly topics: PersistentMap<string, true>;
}

const empty = {
  /** Keyed by freeze id. No topic is in two freezes, and at most one freeze has not reached `moved`. */
  freezes: persistentMap<number, FreezeImage>(),
};
type State = typeof empty;

/** Changes each freeze, and drops those that have no effect any more. */
const changed = ({ freezes }: State, change: (freeze: FreezeImage) => FreezeImage): Partial<State> =>
  freezes.size === 0
    ? {}
    : {
        freezes: freezes
          .map(change)
          .filter(({ state, isWhole, topics }) => state < FREEZE_STATE.moved || isWhole || topics.size > 0),
      };

const withoutTopic = (state: State, topicId: string) =>
  changed(state, (freeze) => ({ ...freeze, topics: freeze.topics.delete(topicId) }));

export const freezes = section({
  empty,
  records,
  otherRecords: { RemoveTopic: topics.records.RemoveTopic, TopicMirrored: topics.records.TopicMirrored },

  apply: {
    Freeze: ({ freezes }, { type, topicIds, ...freeze }) => ({
      freezes: freezes.set(freeze.freezeId, {
        ...freeze,
        topics: persistentMap(topicIds.map((id) => [id, true] as [string, true])),
      }),
    }),
    RemoveFreeze: ({ freezes }, { freezeId }) => ({ freezes: freezes.delete(freezeId) }),
    RemoveTopic: (state, { topicId }) => withoutTopic(state, topicId),
    // A reversed link turns frozen topics into copies.
    TopicMirrored: (state, { topicId, isMirrored }) => (isMirrored ? withoutTopic(state, topicId) : {}),
  },

  *recordsOf({ freezes }) {
    for (const [, freeze] of inOrder(freezes)) yield { type: 'Freeze', ...storedFreeze(freeze) };
  },
});

export const storedFreeze = ({ topics, ...freeze }: FreezeImage): FieldsOf<typeof records, 'Freeze'> => ({
  ...freeze,
  topicIds: [...topics.keys()].sort(),
});

/** Returns the freeze that covers a topic, in any state. */
export const freezeOf = ({ freezes }: State, topicId: string): FreezeImage | undefined =>
  freezes.size === 0 ? undefined : freezes.find(({ topics }) => topics.has(topicId));

/** True if nothing may be written to a topic, or deleted from it. */
export const isFrozen = (state: State, topicId: string): boolean =>
  (freezeOf(state, topicId)?.state ?? FREEZE_STATE.draining) >= FREEZE_STATE.frozen;

/** Returns the freeze after which clients belong to another cluster. */
export const redirectOf = ({ freezes }: State): FreezeImage | undefined =>
  freezes.size === 0
    ? undefined
    : freezes.find(({ state, isWhole }) => isWhole && state === FREEZE_STATE.moved);

/**
 * Returns the error for a change that a freeze forbids. Clients wait as long as they may yet be served, here or after
 * a redirect.
 */
export function freezeError(
  { state, isWhole, address }: FreezeImage,
  retriable: 'NOT_ENOUGH_REPLICAS' | 'THROTTLING_QUOTA_EXCEEDED' | 'COORDINATOR_LOAD_IN_PROGRESS',
): KafkaError {
  return state < FREEZE_STATE.moved
    ? new KafkaError(retriable, `writes are frozen for a planned switch to ${address}`)
    : new KafkaError(
        isWhole ? retriable : 'POLICY_VIOLATION',
        `the topic has moved to the cluster at ${address}`,
      );
}

/** Returns the error for an append to a topic, if it is frozen. */
export function frozenAppendError(state: State, topicId: string): KafkaError | undefined {
  const freeze = freezeOf(state, topicId);
  // Every producer retries this error, and knows that the batch was not written.
  return freeze && freeze.state >= FREEZE_STATE.frozen
    ? freezeError(freeze, 'NOT_ENOUGH_REPLICAS')
    : undefined;
}

/** True if a consumer must get no records of a topic, because it could not commit them before the switch. */
export const isWithheld = (state: State, topicId: string): boolean =>
  (freezeOf(state, topicId)?.state ?? FREEZE_STATE.moved) < FREEZE_STATE.moved;

/** Explains why the connection of an application is closed. */
export const movedReason = ({ address }: FreezeImage): string => `the cluster has moved to ${address}`;
