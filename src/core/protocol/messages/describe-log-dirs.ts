import { api, type ResponseOf } from '../api.ts';
import { array, bool, int16, int32, int64, string, struct } from '../schema.ts';
import { offsetGaps } from './leader-hints.ts';

/** Describes the replicas stored on the receiving broker. If `topics` is null, all topics are included. */
export const DescribeLogDirs = api({
  key: 35,
  name: 'DescribeLogDirs',
  kafka: { versions: [1, 5], flexible: 2 },
  access: [
    { operation: 'describe', on: 'cluster' },
    { operation: 'describe', on: 'topic', isDeferred: true },
  ],
  request: struct({
    topics: array(struct({ topic: string(), partitions: array(int32()) })).nullable(),
    /** Odradek extension: the node first applies all committed metadata, and then returns `replicaCounts`. */
    countsReplicas: bool().notInKafka().sinceProtocol(25, { ignorable: true }).optional(),
  }),
  response: struct({
    throttleTimeMs: int32(),
    errorCode: int16().since(3),
    results: array(
      struct({
        errorCode: int16(),
        logDir: string(),
        topics: array(
          struct({
            name: string(),
            partitions: array(
              struct({
                partitionIndex: int32(),
                partitionSize: int64(),
                /** The high watermark known to this replica minus its log end offset. */
                offsetLag: int64(),
                isFutureKey: bool(),
                /** Odradek extension: this replica's log start and end offsets, for comparing replicas. */
                logStartOffset: int64().notInKafka().default(-1),
                logEndOffset: int64().notInKafka().default(-1),
                /** Odradek extension: the tiers of a tiered partition, and null for any other. */
                tiers: struct({
                  localStartOffset: int64(),
                  remoteEndOffset: int64(),
                  remoteBytes: int64(),
                  uploadLagBytes: int64(),
                })
                  .nullable()
                  .notInKafka()
                  .sinceProtocol(13, { ignorable: true })
                  .optional(),
                gaps: offsetGaps(),
              }),
            ),
          }),
        ),
        /** The total and the usable size of the volume; -1 if it is unknown. */
        totalBytes: int64().since(4).default(-1),
        usableBytes: int64().since(4).default(-1),
        /** Whether the directory is closed to new replicas (KIP-1066). */
        isCordoned: bool().since(5).sinceProtocol(4, { ignorable: true }).optional(),
        /** Odradek extension: whether writes are rejected because the volume is full. */
        isFull: bool().notInKafka().sinceProtocol(6, { ignorable: true }).optional(),
        /** Odradek extension: the size of the removed logs that wait for their deletion. */
        trashBytes: int64().notInKafka().sinceProtocol(26, { ignorable: true }).optional(),
      }),
    ),
    /** Odradek extension: the replicas that are assigned to each broker, including those that move to or from it. */
    replicaCounts: array(
      struct({
        brokerId: int32(),
        total: int32(),
        /** The part of `total` in topics that the caller may not describe. */
        hidden: int32(),
      }),
    )
      .notInKafka()
      .sinceProtocol(25, { ignorable: true })
      .optional(),
  }),
  errorResponse: (_, { code }) => ({ throttleTimeMs: 0, errorCode: code, results: [] }),
});

export type DescribeLogDirsResponse = ResponseOf<typeof DescribeLogDirs>;
