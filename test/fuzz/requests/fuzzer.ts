/** Sends expensive requests to every API, over Kafka's protocol and over WebSocket. */

import { RAFT_APIS } from '../../../src/core/cluster/raft/wire.ts';
import type { AnyApi } from '../../../src/core/protocol/api.ts';
import { ApiVersions } from '../../../src/core/protocol/messages/api-versions.ts';
import { RecordBatchBuilder } from '../../../src/core/protocol/records/record-batch-builder.ts';
import { SERVED_APIS } from '../../support/served-apis.ts';
import { linear, untilIdle } from '../harness/cost.ts';
import type { Fuzzer, Kind } from '../harness/fuzzer.ts';
import { EXISTING } from '../harness/target.ts';
import { requestOf } from './cases.ts';

const APIS = [ApiVersions, ...SERVED_APIS.map(({ api }) => api), ...RAFT_APIS] as AnyApi[];

/**
 * Each cost is bounded by a constant plus an amount per list entry, per request byte and per created object.
 * An entry is at least one byte. Work that is quadratic in 20,000 entries far exceeds these bounds.
 */
const RATES = {
  cpuMs: { constant: 750, entries: 0.04, bytes: 0.0002, created: 1.5 },
  allocatedBytes: { constant: 40e6, entries: 8000, bytes: 40, created: 200_000 },
  responseBytes: { constant: 0.2e6, entries: 300, bytes: 8, created: 3000 },
  loggedBytes: { constant: 0.1e6, entries: 0, bytes: 1, created: 1500 },
};

const builder = new RecordBatchBuilder({ sizeBytesMax: 1000 });
builder.tryAppend({ timestamp: Date.now(), key: null, value: new Uint8Array(10) });
const batch = builder.build();

const kindOf =
  (api: AnyApi): Kind =>
  (draw, size) => {
    const caller = draw.pick(['allowed', 'allowed', 'allowed', 'allowed', 'denied', 'unauthenticated']);
    return {
      name: `${api.name}, ${caller}`,
      setup: { caller },
      async *steps(target) {
        const topicId = target.topicId(EXISTING.topic);
        const { description, encoding, parts, entries } = requestOf(api, draw, size, { topicId, batch });
        const message = Buffer.concat(parts);
        const connection = await target.connect(encoding);
        try {
          yield {
            name: description,
            requestBytes: message.length,
            bounds: (created) => linear(RATES, { entries, bytes: message.length, created }),
            async run() {
              connection.send(message);
              await untilIdle(() => connection.receivedBytes > 0 || connection.isClosed);
              const { receivedBytes: responseBytes, isClosed } = connection;
              return {
                result: responseBytes > 0 ? 'response' : isClosed ? 'closed' : 'silence',
                responseBytes,
              };
            },
          };
        } finally {
          connection.close();
        }
      },
    };
  };

/** The size is the number of list entries. */
export const requests: Fuzzer = {
  kinds: APIS.map(kindOf),
  sizes: { quick: [10_000, 1000], large: [100_000, 20_000] },
};
