import type { ResponseOf } from '../api.ts';
import { api } from '../api.ts';
import { array, bool, int16, int32, int64, string, struct } from '../schema.ts';

/** The replicas on the disk of one broker: it answers for itself alone. Null topics means all of them. */
export const DescribeLogDirs = api({
  key: 35,
  name: 'DescribeLogDirs',
  minVersion: 0,
  maxVersion: 0,
  kafka: { versions: [1, 5], flexible: 2 },
  access: [{ operation: 'describe', on: 'cluster' }],
  request: struct({
    topics: array(struct({ topic: string(), partitions: array(int32()) })).nullable(),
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
                /** The lag of the log's end behind the high watermark that this replica knows. */
                offsetLag: int64(),
                isFutureKey: bool(),
                /** Ours: the ends of this replica's own log, so that replicas can be compared. */
                logStartOffset: int64().notInKafka().default(-1),
                logEndOffset: int64().notInKafka().default(-1),
              }),
            ),
          }),
        ),
        /** The total and the usable size of the volume; -1 if it is unknown. */
        totalBytes: int64().since(4).default(-1),
        usableBytes: int64().since(4).default(-1),
        /** The folder takes no new replicas (KIP-1066). */
        isCordoned: bool().since(5).sinceProtocol(4, { ignorable: true }).optional(),
        /** Ours: the volume has no room for more records, so writes are refused. */
        isFull: bool().notInKafka().sinceProtocol(6, { ignorable: true }).optional(),
      }),
    ),
  }),
  refusal: (_, { code }) => ({ throttleTimeMs: 0, errorCode: code, results: [] }),
});

export type DescribeLogDirsResponse = ResponseOf<typeof DescribeLogDirs>;
