import { withLogTexts } from '../../platform/logging/log-text.ts';
import { PartitionLogAggregator } from '../../platform/logging/partition-log-aggregator.ts';
import { silentMeter } from '../../platform/metrics/silent-meter.ts';
import type { Counter, Logger, Meter, Sample } from '../../platform/ports.ts';
import { failureImpacts } from '../../protocol/recovery/failure-impact.ts';
import type { ClusterOperation } from '../../protocol/scaling/types.ts';
import { isLost, type MetadataImage, NO_LEADER } from '../metadata/image.ts';
import { redundancyOf } from '../metadata/redundancy.ts';
import type { Draft } from './draft.ts';
import { CONTROLLER_METRICS as M } from './metrics.ts';
import {
  ELECTION_KINDS,
  type ElectionKind,
  type PartitionChange,
  partitionChanges,
} from './partitions/partition-changes.ts';
import { countBy } from './responses.ts';

/** Writes log messages and updates metrics for the changes that the controller appends to the metadata log. */
export class ControllerEvents {
  readonly #logger: Logger;
  readonly #elections: ReadonlyMap<ElectionKind, Counter>;
  readonly #shrinks: Counter;
  readonly #expansions: Counter;
  readonly #fences: Counter;

  constructor(logger: Logger, meter: Meter = silentMeter) {
    this.#logger = logger;
    this.#elections = new Map(ELECTION_KINDS.map((kind) => [kind, meter.counter(M.elections, kind)]));
    this.#shrinks = meter.counter(M.shrinks);
    this.#expansions = meter.counter(M.expansions);
    this.#fences = meter.counter(M.fences);
  }

  onAppended(draft: Draft): void {
    for (const { fields, message, level } of draft.notes) this.#logger[level](withLogTexts(fields), message);
    for (const record of draft.records) {
      const isFence = record.type === 'BrokerChange' && record.fenced;
      if (isFence && !draft.base.brokers.get(record.brokerId)?.fenced) this.#fences.add();
    }
    const lines = new PartitionLogAggregator(this.#logger);
    for (const change of partitionChanges(draft.base, draft.records))
      this.#onChange(draft.image, change, lines);
    lines.end();
  }

  #onChange(image: MetadataImage, change: PartitionChange, lines: PartitionLogAggregator): void {
    const { election, isrShrank, isrGrew, reassignment, before, after } = change;
    const { topicId, partition, leader, leaderEpoch, isr, elr, partitionEpoch } = after;
    if (election) this.#elections.get(election)?.add();
    if (isrShrank) this.#shrinks.add();
    if (isrGrew) this.#expansions.add();
    // New partitions are not logged individually, because the change to their topic is logged.
    if (!before) return;
    const topic = image.topics.get(topicId)?.name;
    const previousLeader = before.leader;
    if (election === 'none') {
      const lost = { topic, topicId, partition, previousLeader, leaderEpoch, isr, elr };
      // When the only broker shuts down, all partitions are expected to lose their leader.
      const isExpected = image.brokers.size === 1 && image.broker(previousLeader)?.inControlledShutdown;
      lines.add(isExpected ? 'info' : 'warn', lost, 'A partition lost its leader');
    } else if (election) {
      const elected = { topic, topicId, partition, leader, previousLeader, leaderEpoch, isr, election };
      lines.add(election === 'unclean' ? 'warn' : 'info', elected, 'Elected a leader');
    }
    if (isLost(after) && !isLost(before)) {
      const remedy = `to accept the loss, run: odradek topics elect-leaders ${topic} --partition ${partition} --unclean`;
      const fields = { topic, topicId, partition, replicas: after.replicas, remedy };
      lines.add('warn', fields, 'A partition is lost: its last in-sync replica lost its data');
    }
    if (reassignment) {
      const { replicas, reassignment: inProgress } = after;
      const target = inProgress?.target ?? replicas;
      const moved = { topic, topicId, partition, reassignment, replicas, target, isr };
      lines.add('info', moved, 'Changed the replicas of a partition');
    }
    if (isrShrank || isrGrew) {
      const changed = {
        topic,
        topicId,
        partition,
        isr,
        before: before.isr,
        elr,
        leaderEpoch,
        partitionEpoch,
      };
      lines.add('info', changed, 'Changed an ISR');
    }
  }
}

/** Reports the state of the cluster as the active controller sees it. */
export function sampleCluster(image: MetadataImage, pendingRequests: number, sample: Sample): void {
  let fenced = 0;
  for (const { id, fenced: isFenced, degradation } of image.brokers.values()) {
    if (isFenced) fenced++;
    if (degradation) sample(M.degraded, 1, String(id), degradation.cause);
  }
  let partitions = 0;
  let offline = 0;
  let lost = 0;
  let reassigning = 0;
  let restoring = 0;
  for (const topic of image.topics.values()) {
    partitions += topic.partitions.length;
    if (topic.restoreId !== undefined) restoring++;
    for (const partition of topic.partitions) {
      if (partition.leader === NO_LEADER) offline++;
      if (isLost(partition)) lost++;
      if (partition.reassignment) reassigning++;
    }
  }
  sample(M.brokers, image.brokers.size - fenced, 'active');
  sample(M.brokers, fenced, 'fenced');
  sample(M.topics, image.topics.size);
  sample(M.partitions, partitions);
  sample(M.offline, offline);
  sample(M.lost, lost);
  sample(M.reassigning, reassigning);
  sample(M.restoring, restoring);
  sample(M.pending, pendingRequests);
  sample(M.featureLevel, image.featureLevel);
}

export function sampleOperation(operation: ClusterOperation | null, sample: Sample): void {
  if (!operation || operation.endedMs !== null) return;
  const { kind, state, obstacle, totalBytes, copiedBytes } = operation;
  sample(M.operation, 1, kind, state);
  sample(M.operationBytesLeft, totalBytes - copiedBytes);
  if (obstacle) sample(M.operationObstacle, 1, kind, obstacle.code);
}

/** Reports what the failure of each broker, machine or rack would affect, and the replicas that `dead` brokers still have. */
export function sampleRedundancy(
  image: MetadataImage,
  voters: readonly number[],
  dead: readonly number[],
  sample: Sample,
): void {
  const topics = [...image.topics.values()];
  const { impacts, domainImpacts } = failureImpacts(redundancyOf(image, voters));
  for (const effect of ['lost', 'stopped'] as const) {
    for (const impact of impacts)
      for (const [kind, count] of countBy(impact[effect].map((each) => each.kind)))
        sample(M.failureImpact, count, String(impact.node), effect, kind);
    for (const impact of domainImpacts)
      for (const [kind, count] of countBy(impact[effect].map((each) => each.kind)))
        sample(M.domainFailureImpact, count, impact.domain, impact.name, effect, kind);
  }
  for (const id of dead) {
    const held = topics.flatMap(({ partitions }) =>
      partitions.filter(({ replicas }) => replicas.includes(id)),
    );
    sample(M.deadReplicas, held.length, String(id));
  }
}
