import type { Prng } from '../../sim/prng.ts';
import { ActionLoop } from '../action-loop.ts';
import { expiringTable } from '../live/expiring-table.ts';
import { SideTopic } from '../side-topic.ts';
import { type Part, together, type WorkloadContext, type WorkloadKind, type WorkTopic } from '../workload.ts';
import { ConsumerLoop } from './consumer-loop.ts';
import { ProducerLoop } from './producer-loop.ts';

/** Segments outgrow this limit, so retention has to trim them. That requires larger records than the other limits. */
const OVERSIZED = { 'retention.bytes': '20000', 'segment.bytes': '1073741824' } as const;
const OVERSIZED_SHARE = 0.3;
const OVERSIZED_PADDING_BYTES_MAX = 4000;
/** The retention configs to choose from. With the last, only DeleteRecords advances the log start offset. */
const LIMITS = [
  { 'retention.bytes': '3000' },
  { 'retention.ms': '5000', 'segment.ms': '2000' },
  { 'retention.ms': '-1' },
] as const;
/** The mean interval between DeleteRecords requests, as a multiple of `pauseMs`. */
const DELETION_PAUSES = 20;

/** Produces to and consumes from a topic while retention and DeleteRecords remove its records. */
export const retention: WorkloadKind = {
  name: 'retention',
  pausesMs: [0, 0, 0, 1500],
  start: (context) => {
    const small = context.random.pick(LIMITS);
    const limits = context.random.fork('oversized').chance(OVERSIZED_SHARE) ? OVERSIZED : small;
    const configs = { 'segment.bytes': '1024', 'min.insync.replicas': '2', ...limits };
    const paddingBytes = (random: Prng) => random.between(0, OVERSIZED_PADDING_BYTES_MAX);
    const brief = new SideTopic(
      context,
      { name: 'brief', partitions: 2, replicationFactor: 3, configs },
      (topic) => [
        new ProducerLoop(context, { name: 'brief-p', topic, ...(limits === OVERSIZED && { paddingBytes }) }),
        new ConsumerLoop(context, { name: 'brief-r', topic, pollRecordsMax: 5 }),
        deleting(context, topic),
      ],
    );
    return together([brief, expiringTable(context)]);
  },
};

/** Periodically calls DeleteRecords with a random offset between the log's start and end. */
function deleting(
  { pauseMs, recorder, ...context }: WorkloadContext,
  { name: topic, partitions }: WorkTopic,
): Part {
  const machine = context.machine('brief-d');
  const random = context.random.fork('deletions');
  const admin = machine.client().admin({ timeoutMs: 5000 });
  const rarely = { ...context, recorder, random, pauseMs: pauseMs * DELETION_PAUSES };
  const loop = new ActionLoop(rarely, machine, async () => {
    const which = { topic, partition: random.between(0, partitions - 1) };
    const [start] = await admin.listOffsets([which], 'earliest');
    const [end] = await admin.listOffsets([which], 'latest');
    const offset = random.between(start?.offset ?? 0, end?.offset ?? 0);
    recorder.deletesBefore(which, offset);
    await admin.deleteRecords([{ ...which, offset }]);
  });
  return {
    stop: () => loop.stop(),
    waitingFor: () => (loop.isBusy ? ['a DeleteRecords request waits for a response'] : []),
  };
}
