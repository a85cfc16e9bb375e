/**
 * Takes subscriptions through their life: they replay a log, get records as these arrive, run out of credit, get more, and
 * close. Each step may cost what its requests and the records that its subscriptions may read allow.
 */
import type { Api } from '../../../src/core/protocol/api.ts';
import { ZERO_UUID } from '../../../src/core/protocol/bytes/uuid.ts';
import { COMPRESSION, loadCompressor } from '../../../src/core/protocol/codecs/compression.ts';
import {
  decodeResponseBody,
  decodeResponseHeader,
  encodeRequest,
} from '../../../src/core/protocol/encoding/codec.ts';
import { Produce } from '../../../src/core/protocol/messages/produce.ts';
import {
  FROM,
  GrantCredit,
  PUSH_CORRELATION_ID,
  Push,
  Subscribe,
  type SubscribeRequest,
  Unsubscribe,
} from '../../../src/core/protocol/messages/subscribe.ts';
import { RecordBatchBuilder } from '../../../src/core/protocol/records/record-batch-builder.ts';
import { linear, untilIdle } from '../harness/cost.ts';
import { type Draw, times } from '../harness/draw.ts';
import type { Fuzzer, Kind, Step } from '../harness/fuzzer.ts';
import { KEY_SCOPE, type Target } from '../harness/target.ts';

/**
 * `entries` and `bytes` are those of the requests, and a subscription has an entry for each partition. `records` and
 * `recordBytes` count the unread records once for each subscription. Each of these costs one of the `lookups` for
 * each length of a key prefix, of which there are at most 256.
 */
const RATES = {
  cpuMs: {
    constant: 750,
    requests: 1,
    entries: 0.1,
    bytes: 0.0002,
    records: 0.04,
    lookups: 0.002,
    recordBytes: 0.0001,
  },
  allocatedBytes: {
    constant: 40e6,
    requests: 1e5,
    entries: 20_000,
    bytes: 40,
    records: 8000,
    lookups: 400,
    recordBytes: 10,
  },
  responseBytes: {
    constant: 0.2e6,
    requests: 300,
    entries: 300,
    bytes: 0,
    records: 0,
    lookups: 0,
    recordBytes: 1.5,
  },
  loggedBytes: { constant: 0.1e6, requests: 0, entries: 0, bytes: 0, records: 0, lookups: 0, recordBytes: 0 },
};
const CREDIT_MAX = 2 ** 31 - 1;
const START_TIME = 1_700_000_000_000;
const BATCH_BYTES_MAX = 500_000;

type Filter = Partial<Record<'keys' | 'keyPrefixes', string[]>>;

/** The longest prefix that a filter may have. */
const STEM = KEY_SCOPE.repeat(256);
const keyAt = (index: number) => `${KEY_SCOPE}${index}`;

/** Filters with about `n` entries. */
const FILTERS: Readonly<Record<string, (n: number) => Filter>> = {
  'no filter': () => ({}),
  'different keys': (n) => ({ keys: times(n, keyAt) }),
  'equal keys': (n) => ({ keys: times(n, () => keyAt(0)) }),
  'control characters': (n) => ({ keys: times(n / 3, (i) => keyAt(i).padEnd(99, '\u0001')) }),
  'a long key': (n) => ({ keys: [KEY_SCOPE.repeat(20 * n), keyAt(0)] }),
  'different prefixes': (n) => ({ keyPrefixes: times(n, keyAt) }),
  'equal prefixes': (n) => ({ keyPrefixes: times(n, () => KEY_SCOPE) }),
  'nested prefixes': (n) => ({ keyPrefixes: times(Math.min(n, 256), (i) => STEM.slice(0, i + 1)) }),
};

/** The key of each record, and the size of its value. */
const RECORDS: Readonly<
  Record<string, (index: number) => readonly [key: string | null, valueBytes: number]>
> = {
  'different keys': (index) => [keyAt(index), 1],
  'equal keys': () => [keyAt(0), 1],
  'long keys': (index) => [`${STEM}${index}`, 1],
  'few keys': (index) => [index % 100 === 0 ? keyAt(0) : null, 1],
  'large values': (index) => [keyAt(index % 2), 5000],
};

type Start = Pick<SubscribeRequest, 'from' | 'partitions'>;
const listed = (partitions: number, offset: number, leaderEpoch = -1): Start => ({
  from: FROM.listedOnly,
  partitions: times(partitions, (partition) => ({ partition, offset, leaderEpoch })),
});

/** Where the subscription with an index starts. */
const STARTS: Readonly<Record<string, (index: number, partitions: number) => Start>> = {
  latest: () => ({ from: FROM.latest, partitions: [] }),
  earliest: () => ({ from: FROM.earliest, partitions: [] }),
  'different times': (index) => ({ from: START_TIME + index, partitions: [] }),
  'different offsets': (index, partitions) => listed(partitions, index),
  'beyond the end': (index, partitions) => listed(partitions, 2 ** 40 + index),
  'unknown epochs': (index, partitions) => listed(partitions, 1, 1 + index),
};

/** One connection, which checks that no subscription gets records beyond its credit or after it was closed. */
class Session {
  readonly faults: string[] = [];
  /** The credit of each open subscription. */
  readonly credits = new Map<number, number>();
  pushedBytes = 0;
  connection!: Awaited<ReturnType<Target['connect']>>;
  #awaited = 0;

  static async open(target: Target): Promise<Session> {
    const session = new Session();
    session.connection = await target.connect('websocket', (bytes) => session.#receive(bytes));
    return session;
  }

  /** Sends messages, of which `responses` get a response, and waits for these and for the pushes that follow. */
  async exchange(messages: readonly Buffer[], responses: number): Promise<void> {
    this.#awaited += responses;
    for (const message of messages) this.connection.send(message);
    while (this.#awaited > 0 && !this.connection.isClosed) await untilIdle();
    await untilIdle();
  }

  #receive(bytes: Buffer): void {
    const frame = decodeResponseHeader([bytes]);
    if (frame.correlationId !== PUSH_CORRELATION_ID) {
      this.#awaited--;
      return;
    }
    const { subscriptionId: id, partitions } = decodeResponseBody(Push, frame);
    const size = partitions.flatMap(({ records }) => records).reduce((sum, { length }) => sum + length, 0);
    if (size === 0) return;
    const credit = this.credits.get(id);
    if (credit === undefined) this.faults.push(`subscription ${id} got records after it was closed`);
    else if (credit <= 0) this.faults.push(`subscription ${id} got records without credit`);
    else this.credits.set(id, credit - size);
    this.pushedBytes += size;
  }
}

const messageOf = <Request>(api: Api<Request, unknown>, request: Request): Buffer =>
  Buffer.concat(encodeRequest(api, api.maxVersion, 1, 'fuzzer', request));

/** Draws the records that each write of a case appends: about `size` of them, or fewer large ones. */
async function writeOf(draw: Draw, topicId: string, partitions: number, size: number) {
  const [style, recordAt] = draw.entry(RECORDS);
  const compression = draw.pick([COMPRESSION.none, COMPRESSION.gzip]);
  await loadCompressor(compression);
  const perBatch = Math.ceil(size / Math.max(partitions, draw.pick([1, 10, Math.min(200, size / 20)])));
  const write = { style, messages: [] as Buffer[], records: 0, bytes: 0 };
  while (write.records < size && write.bytes < 50 * size) {
    const builder = new RecordBatchBuilder({ sizeBytesMax: BATCH_BYTES_MAX, compression });
    for (let count = 0; count < perBatch && write.bytes < 50 * size; count++) {
      const [text, valueBytes] = recordAt(write.records);
      const [key, value] = [text === null ? null : Buffer.from(text), new Uint8Array(valueBytes)];
      if (!builder.tryAppend({ timestamp: START_TIME + write.records, key, value })) break;
      write.records++;
      write.bytes += 15 + (key?.length ?? 0) + valueBytes;
    }
    const index = write.messages.length % partitions;
    const partitionData = [{ index, records: [builder.build()], expectedEndOffset: -1 }];
    const topicData = [{ name: '', topicId, partitionData }];
    write.messages.push(
      messageOf(Produce, { transactionalId: null, acks: -1, timeoutMs: 60_000, topicData }),
    );
    // The headers of the batch and of its push.
    write.bytes += 150;
  }
  return write;
}

const kindOf =
  ([filterName, filterOf]: [string, (n: number) => Filter]): Kind =>
  (draw, size, seed) => {
    const caller = draw.pick(['allowed', 'allowed', 'allowed', 'key-scoped']);
    const [count, partitions] = [draw.pick([1, 1, 10, 50]), draw.pick([1, 1, 8, 40])];
    const [startName, startOf] = draw.entry(STARTS);
    const creditBytes = draw.pick([0, 1, 10_000, CREDIT_MAX, CREDIT_MAX]);
    const [isolationLevel, isShared] = [draw.pick([0, 1]), draw.pick([true, false])];
    const grantBytes = draw.pick([0, 1, 1, 1000]);
    const topic = `feed-${seed}`;

    const subscribeAt = (index: number): SubscribeRequest => {
      const { keys = [], keyPrefixes = [] } = filterOf(size / count - 1);
      const own = isShared || keys.length + keyPrefixes.length === 0 ? [] : [keyAt(index)];
      return {
        subscriptionId: index,
        topic,
        topicId: ZERO_UUID,
        ...startOf(index, partitions),
        isolationLevel,
        keys: [...keys, ...own].map((key) => Buffer.from(key)),
        keyPrefixes: keyPrefixes.map((prefix) => Buffer.from(prefix)),
        creditBytes,
      };
    };

    async function* stepsOf(target: Target, session: Session): AsyncIterable<Step> {
      const write = await writeOf(draw, target.topicId(topic), partitions, size / Math.sqrt(count));
      const prefixLengths = new Set(subscribeAt(0).keyPrefixes.map(({ length }) => length)).size;
      let writes = 0;
      const step = (name: string, messages: readonly Buffer[], responses: number, entries = 0): Step => {
        const bytes = messages.reduce((sum, { length }) => sum + length, 0);
        // The node reads the records once more to validate them.
        const reads = writes * session.credits.size + 1;
        const records = reads * write.records;
        const data = { records, lookups: records * prefixLengths, recordBytes: reads * write.bytes };
        return {
          name,
          requestBytes: bytes,
          bounds: () => linear(RATES, { requests: messages.length, entries, bytes, ...data }),
          async run() {
            const { connection, pushedBytes } = session;
            const { receivedBytes } = connection;
            await session.exchange(messages, responses);
            return {
              result: session.pushedBytes > pushedBytes ? 'records' : 'no records',
              responseBytes: connection.receivedBytes - receivedBytes,
              fault: session.faults.splice(0)[0],
              suspicion: connection.isClosed ? 'the node closed the connection' : undefined,
            };
          },
        };
      };
      const produce = () => {
        writes++;
        return step(`${write.records} records with ${write.style}`, write.messages, write.messages.length);
      };
      const grant = (grants: number, bytes: number) => {
        const messages = times(grants, (index) => {
          const subscriptionId = index % count;
          session.credits.set(subscriptionId, (session.credits.get(subscriptionId) ?? 0) + bytes);
          return messageOf(GrantCredit, { subscriptionId, creditBytes: bytes });
        });
        return step(`${grants} grants of ${bytes} bytes`, messages, 0, count * partitions);
      };

      yield produce();
      const requests = times(count, subscribeAt);
      for (const { subscriptionId } of requests) session.credits.set(subscriptionId, creditBytes);
      const entries = requests.reduce(
        (sum, each) => sum + partitions + each.keys.length + each.keyPrefixes.length,
        0,
      );
      const messages = requests.map((request) => messageOf(Subscribe, request));
      yield step('Subscribe', messages, count, entries);
      yield produce();
      yield grant(Math.ceil(size / 20), grantBytes);
      yield grant(count, CREDIT_MAX);
      yield produce();
      // GrantCredit and Unsubscribe have no response. That of the last request shows that the node has handled them.
      const ends = times(count, (subscriptionId) => messageOf(Unsubscribe, { subscriptionId }));
      yield step('Unsubscribe', [...ends, ...write.messages.slice(0, 1)], 1, entries);
      session.credits.clear();
      yield produce();
    }

    return {
      name: `${count} ${isShared ? 'equal' : 'different'} subscriptions with ${filterName}, ${partitions} partitions, from ${startName}, credit ${creditBytes}, ${caller}`,
      setup: { caller },
      async *steps(target) {
        await target.asOwner((client) => client.admin().createTopic({ name: topic, partitions }));
        const session = await Session.open(target);
        try {
          yield* stepsOf(target, session);
        } finally {
          session.connection.close();
          await target.asOwner((client) => client.admin().deleteTopics([topic]));
        }
      },
    };
  };

/** The size is the number of filter entries in all subscriptions, and the number of records in a write. */
export const subscriptions: Fuzzer = {
  kinds: Object.entries(FILTERS).map(kindOf),
  sizes: { quick: [3000, 500], large: [100_000, 10_000] },
};
