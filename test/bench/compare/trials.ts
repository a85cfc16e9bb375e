import { calling } from './callers.ts';
import { losingLeader, pacing, starting } from './latency.ts';
import { runningMainJob } from './main-job.ts';
import { producing, reading, readingWhileProducing, writingLines } from './throughput.ts';
import { transacting } from './transactions.ts';
import { type Row, type Trial, trial } from './trial.ts';

const KIB = 1024;
const BATCHES = ['batch.size=65536', 'linger.ms=5'];
/**
 * By default kcat pauses for up to a second whenever 64 MB are queued, which adds noise. These settings avoid
 * that.
 */
const LONG_QUEUE = ['queued.max.messages.kbytes=1048576', 'queued.min.messages=1000000'];
const quick = true;
const once = true;

const rate = (name: string): Row => ({ name, unit: 'records/s' });
const cpu = (name: string): Row => ({
  name: `${name}: CPU of the nodes`,
  unit: 's/GB',
});
const time = (name: string): Row => ({ name, unit: 'ms' });

const throughput = (name: string) => ({
  recordsPerSecond: rate(name),
  cpuSecondsPerGb: cpu(name),
});
const latency = (name: string) => ({
  p50Ms: time(`${name}, p50`),
  p99Ms: time(`${name}, p99`),
});

const callers = (name: string) => ({
  recordsPerSecond: rate(name),
  cpuMicroseconds: { name: `${name}: CPU of the nodes`, unit: 'µs/record' },
});

const mainJob = (name: string) => ({
  kafkajs: rate(`${name}, against kafkajs`),
  platformatic: rate(`${name}, against @platformatic/kafka`),
  confluent: rate(`${name}, against Confluent's client`),
});

/** Creates a trial in which kcat produces the given number of 100-byte records. */
export const linesTrial = (records: number): Trial =>
  trial(throughput('kcat writes 100 B'), writingLines({ records, recordBytes: 100 }));

/** Every trial of `make compare`, in the order of the table. */
export const TRIALS: readonly Trial[] = [
  trial(throughput('produce 100 B'), producing({ records: 1_000_000, recordBytes: 100, props: BATCHES }), {
    quick,
  }),
  trial(throughput('produce 1 KiB'), producing({ records: 300_000, recordBytes: KIB, props: BATCHES }), {
    quick,
  }),
  trial(
    throughput('produce 16 KiB'),
    producing({ records: 20_000, recordBytes: 16 * KIB, props: ['batch.size=131072'] }),
    { quick },
  ),
  trial(
    throughput('produce 1 KiB over TLS'),
    producing({ records: 300_000, recordBytes: KIB, props: BATCHES, isEncrypted: true }),
  ),
  trial(
    throughput('produce 1 KiB, 60 partitions'),
    producing({ records: 300_000, recordBytes: KIB, props: BATCHES, partitions: 60 }),
  ),
  trial(
    throughput('produce 1 KiB, 600 partitions'),
    producing({ records: 300_000, recordBytes: KIB, props: BATCHES, partitions: 600 }),
  ),
  trial(callers('100 callers, 1 partition'), calling({ partitions: 1, seconds: 4 })),
  trial(callers('100 callers, 100 partitions'), calling({ partitions: 100, seconds: 4 })),
  trial(mainJob('main job, 100 callers'), runningMainJob(100)),
  trial(mainJob('main job, one caller'), runningMainJob(1)),
  trial(latency('send to ack, 1,000/s'), pacing({ perSecond: 1_000, seconds: 4, recordBytes: KIB }), {
    quick,
  }),
  trial(latency('send to ack, 5,000/s'), pacing({ perSecond: 5_000, seconds: 4, recordBytes: KIB }), {
    quick,
  }),
  trial(
    latency('send to poll, 1,000/s'),
    pacing({ perSecond: 1_000, seconds: 4, recordBytes: KIB, until: 'poll' }),
  ),
  trial(throughput('kcat reads 1 KiB'), reading({ records: 400_000, recordBytes: KIB }, 'memory'), {
    quick,
  }),
  trial(
    throughput('kcat reads 1 KiB without pauses'),
    reading({ records: 400_000, recordBytes: KIB }, 'memory', LONG_QUEUE),
  ),
  trial(throughput('kcat reads 1 KiB from disk'), reading({ records: 400_000, recordBytes: KIB }, 'disk')),
  trial(
    throughput('read while produced, 1 KiB'),
    readingWhileProducing({ records: 300_000, recordBytes: KIB, props: BATCHES }),
  ),
  linesTrial(1_000_000),
  trial(
    {
      transactionsPerSecond: {
        name: 'transactions of 100 records',
        unit: 'transactions/s',
      },
      cpuMsPerTransaction: {
        name: 'transactions: CPU of the nodes',
        unit: 'ms each',
      },
      committedPerSecond: rate('transactions, read_committed'),
      uncommittedPerSecond: rate('transactions, read_uncommitted'),
    },
    transacting({ seconds: 10 }),
  ),
  trial(
    { pauseMs: time('SIGKILL of a leader: pause') },
    losingLeader({ perSecond: 200, seconds: 20, recordBytes: KIB }),
    { once },
  ),
  trial(
    {
      seconds: { name: 'start of three nodes to the first ack', unit: 's' },
      idleMegabytes: { name: 'idle memory of a node', unit: 'MB' },
    },
    starting,
    { once },
  ),
];
