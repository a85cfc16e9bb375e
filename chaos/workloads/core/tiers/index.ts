/**
 * With the workload `tiers`, the nodes get an object store and the topics of the other workloads are tiered.
 * Their checks then cover both tiers. The remaining workloads here target single hazards of tiered storage.
 */

import { remoteLogIn } from '../../../../src/core/cluster/metadata/sections/remote-logs.ts';
import { InvariantViolation } from '../../../invariants/violation.ts';
import { ActionLoop } from '../../action-loop.ts';
import { SideTopic } from '../../side-topic.ts';
import {
  type Part,
  together,
  type WorkloadContext,
  type WorkloadKind,
  type WorkTopic,
} from '../../workload.ts';
import { ConsumerLoop } from '../consumer-loop.ts';
import { corruptionDrill } from '../drills/corruption-drill.ts';
import { ProducerLoop } from '../producer-loop.ts';
import { checkTieredLog } from './final-logs.ts';
import { storeOwner } from './store-owner.ts';

/** The node config of a tiered run. The cache is small enough to evict. */
export const TIERED_NODE = {
  tieredStorage: { url: 's3://tier', cacheBytesMax: 64 * 1024, readsMax: 3, ownershipDelayMs: 1000 },
  limits: { tieredUploadIntervalMs: 1000, tieredSweepIntervalMs: 4000 },
};

/** The configs that a tiered run adds to topics. */
export const TIERED_TOPIC = { 'remote.storage.enable': 'true', 'local.retention.ms': '1500' };

/** The situations that the tiering scenarios must reach. */
export const TIER_SITUATIONS = [
  'aborted records only in the store',
  'segments listed in a manifest',
  'objects deleted',
];

const REWIND_CHANCE = 0.1;
const RETAINED_BYTES = 8000;
/** Less than `message.timestamp.after.max.ms`, and longer than any run. */
const FUTURE_MS = 50 * 60_000;

/** Waits until all records are only in the store, then checks every replica. */
function tieredLogs(context: WorkloadContext): Part {
  const { cluster, coverage, image } = context;
  cluster.objectStore.onApplied.push((operation, name) => {
    if (operation === 'delete') coverage.note('situation', 'objects deleted');
    if (operation === 'get' && name.endsWith('.manifest'))
      coverage.note('situation', 'segments listed in a manifest');
  });
  const replicas = () =>
    cluster.nodes.flatMap(({ id, node }) =>
      [...(node?.logs.all() ?? [])].flatMap((log) => {
        const topic = image().topics.get(log.topicId);
        return topic?.config.tiering ? [{ id, topic: topic.name, log }] : [];
      }),
    );
  return {
    stop: () => {},
    waitingFor: () =>
      replicas().flatMap(({ id, topic, log }) => {
        const { endOffset } = remoteLogIn(image(), log.topicId, log.partition);
        const where = `${topic}-${log.partition} on node ${id}, up to ${log.highWatermark}`;
        if (endOffset < log.highWatermark)
          return [`records wait for their upload: ${where} from ${endOffset}`];
        const isKept = topic !== 'sized' && log.localLogStartOffset < endOffset;
        return isKept
          ? [`uploaded records wait for local retention: ${where} from ${log.localLogStartOffset}`]
          : [];
      }),
    finalCheck: async () => {
      // A read could otherwise join a download that began during a fault.
      await context.machine('final').sleep(cluster.objectStore.failsUntilMs - context.world.nowMs + 1);
      await Promise.all(replicas().map(({ id, topic, log }) => checkTieredLog(context, topic, id, log)));
    },
  };
}

/** A consumer that often returns to the beginning, and so keeps reading from the store. */
function coldReader(context: WorkloadContext, topic: WorkTopic): Part {
  const { random, recorder, pauseMs } = context;
  return new ConsumerLoop(context, {
    name: `${topic.name}-cold`,
    topic,
    ...(random.chance(0.5) && { rackId: 'rack-1' }),
    between: async (consumer, client) => {
      await client.sleep(random.exponential(pauseMs));
      if (!random.chance(REWIND_CHANCE)) return;
      const to = random.pick(consumer.assignment());
      recorder.add({
        type: 'reposition',
        reader: client.processName,
        partitions: [`${to.topic}-${to.partition}`],
      });
      consumer.seekToBeginning([to]);
    },
  });
}

function busyTopic(
  context: WorkloadContext,
  name: string,
  configs: Record<string, string>,
  ...parts: Part[]
): Part {
  const options = {
    name,
    partitions: 1,
    replicationFactor: 3,
    configs: { 'segment.bytes': '1024', ...configs },
  };
  const clients = (topic: WorkTopic) => [
    new ProducerLoop(context, { name: `${name}-p`, topic }),
    coldReader(context, topic),
  ];
  return together([new SideTopic(context, options, clients), ...parts]);
}

/** Keeps the same records in both tiers, which retention by size must count once (KAFKA-20732). */
function sized(context: WorkloadContext): Part {
  const remote = () => remoteLogIn(context.image(), context.image().topicByName('sized')?.id ?? '', 0);
  const sizeBytes = () => remote().entries.reduce((sum, entry) => sum + entry.sizeBytes, 0);
  return busyTopic(
    context,
    'sized',
    { 'retention.bytes': `${RETAINED_BYTES}`, 'local.retention.ms': '-2' },
    {
      stop: () => {},
      waitingFor: () =>
        sizeBytes() > RETAINED_BYTES + 2048 ? [`${sizeBytes()} remote bytes wait for retention`] : [],
      finalCheck: async () => {
        if (remote().startOffset > 0 && sizeBytes() < RETAINED_BYTES)
          throw new InvariantViolation(
            'retention deleted too much',
            `${sizeBytes()} of ${RETAINED_BYTES} bytes are left`,
          );
      },
    },
  );
}

/** Writes timestamps in the future, which must not keep segments on the disk (KAFKA-20609). */
function future(context: WorkloadContext): Part {
  context.machine('future-p').machine.wallOffsetMs = FUTURE_MS;
  return busyTopic(context, 'future', {});
}

/** Disables and enables tiering during uploads. The size limit tells the checker that records may vanish. */
function toggled(context: WorkloadContext): Part {
  const machine = context.machine('toggler');
  const admin = machine.client().admin({ timeoutMs: 5000 });
  const loop = new ActionLoop({ ...context, pauseMs: 1500 }, machine, () =>
    admin.alterConfigs('toggled', { 'remote.storage.enable': `${context.random.chance(0.7)}` }),
  );
  return busyTopic(
    context,
    'toggled',
    { 'remote.log.delete.on.disable': 'true', 'retention.bytes': `${2 ** 30}` },
    {
      stop: () => loop.stop(),
      waitingFor: () => (loop.isBusy ? ['a config change waits for a response'] : []),
    },
  );
}

export const TIER_WORKLOADS: readonly WorkloadKind[] = [
  {
    name: 'tiers',
    pausesMs: [],
    start: (context) =>
      together([tieredLogs(context), coldReader(context, context.topic), storeOwner(context)]),
  },
  { name: 'tiersSized', pausesMs: [], start: sized },
  { name: 'tiersFuture', pausesMs: [], start: future },
  { name: 'tiersToggled', pausesMs: [], start: toggled },
  corruptionDrill,
];
