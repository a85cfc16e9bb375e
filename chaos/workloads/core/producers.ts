import { COMPRESSION, loadCompressor, setCodec } from '../../../src/core/protocol/codecs/compression.ts';
import { javascriptCodecs } from '../../../src/core/protocol/codecs/javascript.ts';
import { SideTopic } from '../side-topic.ts';
import { together, type WorkloadKind } from '../workload.ts';
import { ConsumerLoop } from './consumer-loop.ts';
import { ProducerLoop } from './producer-loop.ts';

/** One producer times out during faults. The other keeps retrying until the fault ends. */
const DELIVERY_TIMEOUTS_MS = [8_000, 120_000];

/** Idempotent producers of the main topic, with several batches in flight. */
export const producers: WorkloadKind = {
  name: 'producers',
  pausesMs: [500, 1000, 1000, 2000],
  start: (context) =>
    together(
      DELIVERY_TIMEOUTS_MS.map(
        (deliveryTimeoutMs, index) =>
          new ProducerLoop(context, { name: `p${index}`, producer: { deliveryTimeoutMs } }),
      ),
    ),
};

/** The mean pause between sends in a burst, and the mean number of sends per burst. */
const SEND_MS = 30;
const SENDS = 15;

/**
 * Idles for `pauseMs`, then produces faster than the cluster acknowledges, so that faults hit several batches
 * in flight. Sustaining that rate would find no more bugs and cost five times as much as the rest of the run.
 */
export const bursts: WorkloadKind = {
  name: 'bursts',
  pausesMs: [0, 4000, 4000, 12_000],
  start: (context) => {
    const { random, pauseMs } = context;
    const pause = () => random.exponential(random.chance(1 / SENDS) ? pauseMs : SEND_MS);
    return together([new ProducerLoop(context, { name: 'bursts-p', pause })]);
  },
};

const NAMES = ['gzip', 'snappy', 'lz4', 'zstd'] as const;

// Load the codecs up front, because loading takes real time and runs use virtual time.
for (const name of NAMES) {
  setCodec(COMPRESSION[name], await javascriptCodecs(COMPRESSION[name]));
  await loadCompressor(COMPRESSION[name]);
}

/** An additional producer that writes compressed batches to the main topic. */
export const compressed: WorkloadKind = {
  name: 'compressed',
  pausesMs: [0, 0, 0, 2000],
  start: (context) => {
    const compression = context.random.pick(NAMES);
    return together([new ProducerLoop(context, { name: 'z0', producer: { compression } })]);
  },
};

/** Produces to and consumes from a topic with 20 partitions. */
export const wide: WorkloadKind = {
  name: 'wide',
  pausesMs: [0, 0, 0, 0, 3000],
  start: (context) =>
    new SideTopic(context, { name: 'wide', partitions: 20, replicationFactor: 3 }, (topic) => [
      new ProducerLoop(context, { name: 'wide-p', topic, burstMax: 20 }),
      new ConsumerLoop(context, { name: 'wide-r', topic }),
    ]),
};

const MESSAGE_BYTES_MAX = 20_000;
/** The size of a one-record batch without the value's padding. */
const OVERHEAD_BYTES = 120;

/** Produces records near and above `max.message.bytes`, so that batches are split (KIP-126) or rejected. */
export const large: WorkloadKind = {
  name: 'large',
  pausesMs: [0, 0, 0, 0, 5000],
  start: (context) => {
    const configs = {
      'max.message.bytes': `${MESSAGE_BYTES_MAX}`,
      'segment.bytes': '65536',
      'min.insync.replicas': '2',
    };
    return new SideTopic(
      context,
      { name: 'large', partitions: 2, replicationFactor: 3, configs },
      (topic) => [
        new ProducerLoop(context, {
          name: 'large-p',
          topic,
          burstMax: 4,
          producer: { batchBytes: 3 * MESSAGE_BYTES_MAX },
          paddingBytes: (random) =>
            random.pick([
              0,
              MESSAGE_BYTES_MAX / 3,
              MESSAGE_BYTES_MAX - OVERHEAD_BYTES,
              MESSAGE_BYTES_MAX + 1,
            ]),
        }),
        new ConsumerLoop(context, { name: 'large-r', topic }),
      ],
    );
  },
};

/** Writes to a topic with one replica, of which each node has a partition. No fault destroys a disk in such a run. */
export const soleCopies: WorkloadKind = {
  name: 'soleCopies',
  pausesMs: [],
  start: (context) => {
    const configs = { 'min.insync.replicas': '1' };
    const options = { name: 'sole', partitions: context.cluster.nodes.length, replicationFactor: 1, configs };
    return new SideTopic(context, options, (topic) => [new ProducerLoop(context, { name: 'sole-p', topic })]);
  },
};
