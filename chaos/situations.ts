import { deltaOf } from '../src/core/cluster/metadata/delta.ts';
import { type MetadataImage, NO_LEADER, type PartitionImage } from '../src/core/cluster/metadata/image.ts';
import type { PartitionLog } from '../src/core/storage/log/partition-log.ts';
import type { OdradekNode } from '../src/node/odradek-node.ts';
import type { ClusterNode, SimCluster } from './cluster/sim-cluster.ts';
import type { Coverage } from './coverage.ts';
import type { Invariant } from './invariants/invariant.ts';
import { LOG_MESSAGE } from './log-messages.ts';
import type { SimLogLine } from './sim/timeline.ts';

/** Maps log messages to the situations that they indicate. */
const SITUATION_BY_MESSAGE: Readonly<Record<string, string>> = {
  [LOG_MESSAGE.elected]: 'election of the quorum',
  [LOG_MESSAGE.raftTruncated]: 'truncation of the quorum log',
  [LOG_MESSAGE.raftTornTail]: 'torn tail of the quorum log',
  [LOG_MESSAGE.sendingSnapshot]: 'snapshot sent',
  [LOG_MESSAGE.installingSnapshot]: 'snapshot installed',
  [LOG_MESSAGE.snapshotSaved]: 'snapshot saved',
  [LOG_MESSAGE.replicaReset]: 'replica reset to the log start of the leader',
  [LOG_MESSAGE.logTornTail]: 'torn tail of a partition log',
  [LOG_MESSAGE.logCorrupt]: 'corrupt partition log detected',
  [LOG_MESSAGE.rebuildingReplica]: 'replica rebuilt',
  [LOG_MESSAGE.fenced]: 'broker fenced',
  [LOG_MESSAGE.rebalanced]: 'rebalance of a group',
  [LOG_MESSAGE.memberRemoved]: 'member evicted',
  [LOG_MESSAGE.diskFull]: 'full disk',
  [LOG_MESSAGE.diskHasSpace]: 'full disk with room again',
  [LOG_MESSAGE.diskFailed]: 'node exited on a disk error',
  [LOG_MESSAGE.retention]: 'retention removed segments',
  [LOG_MESSAGE.trimmed]: 'retention trimmed a segment',
  [LOG_MESSAGE.compacted]: 'log compacted',
  [LOG_MESSAGE.changingVoters]: 'voters changed by an administrator',
  [LOG_MESSAGE.removalTransfer]: 'removed leader handed over',
  [LOG_MESSAGE.replacingVoter]: 'wiped voter replaced',
  [LOG_MESSAGE.isrChangeRetried]: 'ISR change without a response',
};

/** The situations that random plans must reach for the coverage check to pass. */
export const SITUATIONS: readonly string[] = [
  ...Object.values(SITUATION_BY_MESSAGE),
  'two faults at once',
  'last replica lost its power (KIP-966)',
  'corrupt quorum log rejected',
  'data lost to a lying fsync',
  'truncation of a partition log',
  'logs that diverge (KIP-101)',
  'stale leader epoch rejected',
  'rebalance during a fail-over',
  'start after a clean stop',
  'start after an unclean stop',
  'repeated batch recognised',
  'repeated batch recognised by a new leader',
  'consumer switched to push',
  'consumer that only fetches',
  'ISR shrank',
  'ISR grew',
  'ISR of one',
  'partition moved',
  'leader from the ELR (KIP-966)',
  'partition without a leader',
  'leaders moved by a controlled shutdown',
  'election of the quorum among two releases',
  'fail-over among two releases',
  'rolling upgrade completed',
  'no living leader of the quorum for 1 s',
  'no living leader of a partition for 1 s',
];

/** A rebalance and a failover count as concurrent if they are this close. */
const FAILOVER_MS = 1000;
/** A snapshot transfer that takes longer than this is assumed to be abandoned. */
const INSTALL_MS = 5000;
const LONG_MS = 1000;
/** The interval between leadership checks. Checking on every event would be needlessly slow. */
const CHECK_INTERVAL_MS = 100;

/** Derives coverage counts from the nodes' log lines and the committed metadata. */
export class Situations implements Invariant {
  readonly #cluster: SimCluster;
  readonly #coverage: Coverage;
  readonly #image: () => MetadataImage;
  /** The start time of each snapshot transfer, by receiving node. */
  readonly #installing = new Map<string, number>();
  readonly #leaderlessSince = new Map<string, number>();
  readonly #watched = new WeakSet<PartitionLog>();
  #failoverMs = Number.NEGATIVE_INFINITY;
  #rebalanceMs = Number.NEGATIVE_INFINITY;
  #lookedMs = 0;

  constructor(cluster: SimCluster, image: () => MetadataImage, coverage: Coverage) {
    this.#cluster = cluster;
    this.#image = image;
    this.#coverage = coverage;
    cluster.world.onLogLine.push((line) => this.#onLine(line));
    cluster.onCorruptRaftLog.push(() => this.#note('corrupt quorum log rejected'));
  }

  attach(_: ClusterNode, node: OdradekNode): void {
    this.#note(`start after ${node.logs.cleanShutdown ? 'a clean' : 'an unclean'} stop`);
    // A node of the core alone has no subscriptions.
    if (!node.subscribers) return;
    const subscribe = node.subscribers.subscribe.bind(node.subscribers);
    node.subscribers.subscribe = async (from, request) => {
      const response = await subscribe(from, request);
      this.#note('consumer switched to push');
      return response;
    };
  }

  check(_: ClusterNode, node: OdradekNode): void {
    const { nowMs } = this.#cluster.world;
    if (nowMs - this.#lookedMs < CHECK_INTERVAL_MS) return;
    this.#lookedMs = nowMs;
    this.#leaderless('no living leader of the quorum', this.#cluster.controller !== undefined);
    for (const topic of this.#image().topics.values())
      for (const partition of topic.partitions)
        this.#leaderless(
          'no living leader of a partition',
          this.#isLed(partition),
          partition.topicId + partition.partition,
        );
    for (const log of node.logs.all()) this.#watchRepeats(log);
  }

  onCommitted(before: MetadataImage, after: MetadataImage): void {
    for (const topic of deltaOf(before.topics, after.topics).changed)
      for (const now of topic.partitions) {
        const was = before.partition(topic.id, now.partition);
        if (was && was !== now) this.#partitionChanged(was, now, before);
      }
  }

  #note(name: string): void {
    this.#coverage.note('situation', name);
  }

  #partitionChanged(was: PartitionImage, now: PartitionImage, before: MetadataImage): void {
    if (now.isr.length < was.isr.length) this.#note('ISR shrank');
    if (now.isr.length > was.isr.length) this.#note('ISR grew');
    if (now.isr.length === 1 && now.replicas.length > 1) this.#note('ISR of one');
    if (was.reassignment && now.replicas.join() === was.reassignment.target.join())
      this.#note('partition moved');
    if (now.leader === was.leader) return;
    if (now.leader === NO_LEADER) this.#note('partition without a leader');
    else if (!was.isr.includes(now.leader) && was.elr.includes(now.leader))
      this.#note('leader from the ELR (KIP-966)');
    if (before.brokers.get(was.leader)?.inControlledShutdown)
      this.#note('leaders moved by a controlled shutdown');
    if (this.#isMixed()) this.#note('fail-over among two releases');
    this.#failoverMs = this.#cluster.world.nowMs;
    this.#duringFailover();
  }

  #isMixed(): boolean {
    const versions = this.#cluster.nodes.flatMap(({ node }) => node?.config.catalogueVersion ?? []);
    return new Set(versions).size > 1;
  }

  #isLed({ leader }: PartitionImage): boolean {
    return leader !== NO_LEADER && this.#cluster.member(leader).node !== undefined;
  }

  #leaderless(what: string, isLed: boolean, key = what): void {
    const { nowMs } = this.#cluster.world;
    if (isLed) this.#leaderlessSince.delete(key);
    else if (nowMs - (this.#leaderlessSince.get(key) ?? nowMs) > LONG_MS) this.#note(`${what} for 1 s`);
    if (!isLed && !this.#leaderlessSince.has(key)) this.#leaderlessSince.set(key, nowMs);
  }

  #watchRepeats(log: PartitionLog): void {
    if (this.#watched.has(log)) return;
    this.#watched.add(log);
    const append = log.appendAsLeader.bind(log);
    log.appendAsLeader = (batch, leaderEpoch, ...rest) => {
      const result = append(batch, leaderEpoch, ...rest);
      if (result.duplicate) {
        this.#note('repeated batch recognised');
        if (log.epochAt(result.baseOffset) < leaderEpoch)
          this.#note('repeated batch recognised by a new leader');
      }
      return result;
    };
  }

  #onLine({ node, message, fields }: SimLogLine): void {
    const situation = SITUATION_BY_MESSAGE[message];
    if (situation !== undefined) this.#note(situation);
    const details = fields as Readonly<Record<string, unknown>>;
    switch (message) {
      case LOG_MESSAGE.sendingSnapshot:
        this.#installing.set(`n${details.to}`, this.#cluster.world.nowMs);
        break;
      case LOG_MESSAGE.elected:
        this.#duringInstall();
        if (this.#isMixed()) this.#note('election of the quorum among two releases');
        break;
      case LOG_MESSAGE.featureLevelRaised:
        // Without topics, this is the bootstrap of the cluster and not an upgrade.
        if (this.#image().topics.size > 0) this.#note('rolling upgrade completed');
        break;
      case LOG_MESSAGE.installingSnapshot:
        this.#installing.delete(node);
        // Too rare to be required: `make sim SCENARIO=upgrades` reaches it in one of twenty runs.
        if (this.#isMixed()) this.#note('snapshot installed among two releases');
        break;
      case LOG_MESSAGE.truncatingToLeader: {
        const { offset, logEndOffset, diverging } = details as {
          offset: number;
          logEndOffset: number;
          diverging?: { epoch: number };
        };
        if (offset < logEndOffset) this.#note('truncation of a partition log');
        if (diverging && diverging.epoch >= 0) this.#note('logs that diverge (KIP-101)');
        break;
      }
      case LOG_MESSAGE.rebalanced:
        this.#rebalanceMs = this.#cluster.world.nowMs;
        this.#duringFailover();
        break;
    }
    if (details.error === 'FENCED_LEADER_EPOCH') this.#note('stale leader epoch rejected');
  }

  /** Records whether an election happened during a snapshot transfer to a running node. */
  #duringInstall(): void {
    const { nowMs } = this.#cluster.world;
    const isInFlight = ({ machine }: ClusterNode) =>
      machine.running &&
      nowMs - (this.#installing.get(machine.name) ?? Number.NEGATIVE_INFINITY) < INSTALL_MS;
    // Too rare to be required: `make sim SCENARIO=installs` reaches it in two of five runs.
    if (this.#cluster.nodes.some(isInFlight)) this.#note('election during a snapshot install');
    this.#installing.clear();
  }

  #duringFailover(): void {
    if (Math.abs(this.#rebalanceMs - this.#failoverMs) < FAILOVER_MS)
      this.#note('rebalance during a fail-over');
  }
}
