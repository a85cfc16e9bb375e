/** The APIs with which a planned switch freezes its source cluster. See docs/internals/mirroring.md. */

import { api, type ResponseOf } from '../api.ts';
import { FEATURE_LEVEL } from '../feature-levels.ts';
import { array, bool, int8, int32, int64, string, struct, uuid } from '../schema.ts';

/** The states of a freeze, which only moves to the next one. It can be cancelled until it is `released`. */
export const FREEZE_STATE = {
  /** Consumers and workers get no more records, so that they can finish those that they have. */
  draining: 0,
  /** Nothing is written, and open transactions are aborted. */
  frozen: 1,
  /** The logs are final. */
  sealed: 2,
  /** The standby may be promoted. */
  released: 3,
  /** The standby has been promoted. */
  moved: 4,
} as const;

/** The `state` of an AlterFreeze request that cancels a freeze. */
export const THAW = -1;
/** Cancels a freeze that is released. The caller vouches that the standby will never be writable. */
export const THAW_BY_FORCE = -2;
/** The `freezeId` of an AlterFreeze request that begins a freeze, or finds the one of the same standby. */
export const NO_FREEZE_ID = -1;

const common = {
  since: FEATURE_LEVEL.standbys,
  access: [{ operation: 'alter', on: 'cluster' }],
} as const;

const endpoints = () =>
  array(
    struct({
      nodeId: int32(),
      listener: string(255),
      host: string(255),
      port: int32(),
      rack: string().nullable(),
    }),
    10_000,
  );

const standby = {
  /** The cluster that takes over. */
  clusterId: string(255),
  mirror: string(255),
  /** Its bootstrap addresses, for messages. */
  address: string(2_000),
  /** The listeners of its nodes, to which clients are redirected. */
  endpoints: endpoints(),
  /** True if it takes over all topics. Only then are clients redirected. */
  isWhole: bool(),
};

/** The stored state of a freeze. */
export const freezeFields = {
  /** Never repeats, so a switch notices that its freeze was cancelled even if another has begun. */
  freezeId: int64(),
  ...standby,
  state: int8(),
  /** The time at which the freeze began, and that at which it reached `state`. */
  startedMs: int64(),
  changedMs: int64(),
  /** Every cut from this metadata index on is final. It is -1 until the freeze is sealed. */
  sealedIndex: int64(),
  topicIds: array(uuid()),
};

const description = struct({
  throttleTimeMs: int32(),
  nowMs: int64(),
  /** A metadata index that includes the freezes. */
  metadataIndex: int64(),
  freezes: array(
    struct({
      ...freezeFields,
      /** The groups with members that read the topics. */
      activeGroups: int32(),
      /** The unfinished transactions that may have written to the topics. */
      openTransactions: int32(),
      /** The jobs whose workers have a stored lease. */
      runningJobs: int32(),
    }),
  ),
  /** The listeners of the responding cluster. */
  endpoints: endpoints(),
});

/** Begins a freeze, moves it to the next state, or cancels it. A state that it has reached changes nothing. */
export const AlterFreeze = api({
  ...common,
  key: 10170,
  name: 'AlterFreeze',
  request: struct({ freezeId: int64(), state: int8(), ...standby, topicIds: array(uuid()) }),
  response: description,
});

/** Lists the freezes. */
export const DescribeFreezes = api({
  ...common,
  key: 10171,
  name: 'DescribeFreezes',
  access: [{ operation: 'describe', on: 'cluster' }],
  request: struct({}),
  response: description,
});

/** Fails retriably unless the node leads these partitions, has frozen them, and has replicated all their records. */
export const ConfirmFrozen = api({
  ...common,
  key: 10172,
  name: 'ConfirmFrozen',
  request: struct({
    metadataIndex: int64(),
    partitions: array(struct({ topicId: uuid(), partition: int32() })),
  }),
  response: struct({ throttleTimeMs: int32() }),
});

/** The longest time for which a node waits in DrainKeyedWrites. */
export const KEYED_WRITES_DRAIN_MS = 2_000;

/** Has a node finish its HTTP writes with an Idempotency-Key, and hold back new ones for a few seconds. */
export const DrainKeyedWrites = api({
  ...common,
  key: 10173,
  name: 'DrainKeyedWrites',
  request: struct({}),
  response: struct({ throttleTimeMs: int32(), unfinished: int32() }),
});

export type FreezesDescription = ResponseOf<typeof DescribeFreezes>;
export type FreezeDescription = FreezesDescription['freezes'][number];

/** Returns the name of a state. */
export const freezeStateName = (state: number): keyof typeof FREEZE_STATE =>
  Object.keys(FREEZE_STATE)[state] as keyof typeof FREEZE_STATE;
