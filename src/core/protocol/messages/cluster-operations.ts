/** The requests that start, describe and cancel the cluster's operation. `scaling/types.ts` explains the fields. */

import { api } from '../api.ts';
import { FEATURE_LEVEL } from '../feature-levels.ts';
import { array, int16, int32, int64, string, struct } from '../schema.ts';

const NODES_MAX = 1000;
const NAME_BYTES_MAX = 32;

export const goalFields = {
  kind: string(NAME_BYTES_MAX),
  nodes: array(int32(), NODES_MAX),
  replicationFactor: int32().nullable(),
  minInsyncReplicas: int32().nullable(),
  voters: int32().nullable(),
  throttleBytesPerSec: int64().nullable(),
  diskPercentMax: int32().nullable(),
};

export const moveFields = {
  topic: string(),
  partition: int32(),
  from: array(int32()),
  to: array(int32()),
  totalBytes: int64(),
};

/** The fields that the status shares with the metadata record. */
export const stateFields = {
  id: int64(),
  state: string(),
  obstacle: struct({ code: string(), message: string(), nodes: array(int32()) }).nullable(),
  warnings: array(string()),
  startedMs: int64(),
  endedMs: int64().nullable(),
  previousState: string().nullable(),
};

const progressFields = { copiedBytes: int64(), bytesPerSec: int64(), remainingMs: int64().nullable() };

const response = struct({
  throttleTimeMs: int32(),
  errorCode: int16(),
  errorMessage: string().nullable(),
  /** Null if the cluster has never run an operation. */
  operation: struct({
    ...stateFields,
    kind: string(),
    nodes: array(int32()),
    throttleBytesPerSec: int64().nullable(),
    totalPartitions: int32(),
    movedPartitions: int32(),
    totalBytes: int64(),
    ...progressFields,
    moves: array(struct({ ...moveFields, ...progressFields })),
  }).nullable(),
});

const since = FEATURE_LEVEL.operations;
/** An operation also changes the configs of nodes and topics. */
const CHANGING = [
  { operation: 'alter', on: 'cluster' },
  { operation: 'alterConfigs', on: 'cluster' },
] as const;

export const StartClusterOperation = api({
  key: 10250,
  name: 'StartClusterOperation',
  since,
  access: CHANGING,
  distinct: { request: ['nodes'] },
  request: struct(goalFields),
  response,
});

/** Like ListPartitionReassignments, it names the moving partitions of all topics. */
export const DescribeClusterOperation = api({
  key: 10251,
  name: 'DescribeClusterOperation',
  since,
  access: [{ operation: 'describe', on: 'cluster' }],
  request: struct({}),
  response,
});

/** Names the operation, so that a late request cannot cancel its successor. */
export const CancelClusterOperation = api({
  key: 10252,
  name: 'CancelClusterOperation',
  since,
  access: CHANGING,
  request: struct({ id: int64() }),
  response,
});
