import { deltaOf } from '../../src/core/cluster/metadata/delta.ts';
import { type MetadataImage, NO_LEADER, type PartitionImage } from '../../src/core/cluster/metadata/image.ts';
import type { PartitionLog } from '../../src/core/storage/log/partition-log.ts';
import type { Partition } from '../../src/core/storage/replication/partition.ts';
import type { PartitionLeader } from '../../src/core/storage/replication/partition-leader.ts';
import type { OdradekNode } from '../../src/node/odradek-node.ts';
import type { ClusterNode } from '../cluster/sim-cluster.ts';
import type { Acknowledged } from './acknowledgements.ts';
import { CommittedLog, DurableReader } from './committed-log.ts';
import { DeposedLeaders } from './deposed-leaders.ts';
import { DurableJournal } from './durable-journal.ts';
import { ErasedRecords } from './erased-records.ts';
import type { Invariant } from './invariant.ts';
import { type RecoveryPoints, zeroingsOf } from './recovery-points.ts';
import type { UnsyncedCopies } from './unsynced-copies.ts';
import { InvariantViolation } from './violation.ts';

/** The tracked state of one replica, kept across restarts of its node. */
interface Replica {
  readonly nodeId: number;
  readonly name: string;
  /** The end of the durable records as of the node's last event. It remains valid while the node is down. */
  syncedOffset: number;
  /** True if the replica lost its data while in or joining the ISR. It is exempt from checks until it leaves. */
  isLost: boolean;
  /** The last broker epoch before the replica lost data through a wiped disk or a corrupt log. */
  lostEpoch: number;
  /** The log start offset as of the node's last event. */
  startOffset: number;
  /** The log end offset as of the node's last event. */
  endOffset: number;
  /** The log that the current process has open. */
  log: PartitionLog | undefined;
  highWatermark: number;
  /** The leader epoch of the last record as of the node's last event. */
  latestEpoch: number;
  led: PartitionLeader | undefined;
  maximalIsr: ReadonlySet<number> | undefined;
  durable: DurableReader | undefined;
  /** The last log that was open, even if its process has exited, and a check of all of its batches on disk. */
  last: { readonly log: PartitionLog; compareBatches(endOffset: number): void } | undefined;
}

/** The end of a partition's committed records, and the leader epoch of the last one. */
interface CommittedEnd {
  readonly offset: number;
  readonly epoch: number;
}

const NO_REPLICAS: ReadonlyMap<string, Replica> = new Map();

/**
 * Checks the invariants of replication:
 * - A partition has one leader per leader epoch.
 * - Log start offset <= high watermark <= log end offset.
 * - The high watermark never decreases, and never exceeds the lowest synced offset in the maximal ISR.
 * - Every ISR and ELR member has all committed or acknowledged records on disk.
 * - Committed batches are identical on all disks, except for the records that may be erased.
 * - A restart recovers all synced records.
 * - A leader from outside the ISR and ELR has all committed records, and a better log than their members.
 * - A replica discards committed records only to replace a log that has missed removed tombstones.
 *
 * A committed rewind makes the earlier records from its offset on void. The invariants then apply to the others.
 */
export class ReplicaWatch implements Invariant {
  readonly #image: () => MetadataImage;
  readonly #copies: UnsyncedCopies;
  readonly #recoveryPoints: RecoveryPoints;
  readonly #replicas = new Map<number, Map<string, Replica>>();
  /** Each disk's count of faults that zeroed sectors, at the node's last start. */
  readonly #zeroingCounts = new Map<number, number>();
  readonly #deposed = new DeposedLeaders();
  readonly #erased = new ErasedRecords(() => this.#image());
  readonly #leaders = new Map<string, string>();
  readonly #committed = new Map<string, CommittedLog>();
  /** The highest high watermark, or acknowledged end, of each partition. */
  readonly #safeEnd = new Map<string, number>();
  readonly #committedEnds = new Map<string, CommittedEnd>();
  readonly #journals = new WeakMap<OdradekNode, DurableJournal>();

  constructor(image: () => MetadataImage, copies: UnsyncedCopies, recoveryPoints: RecoveryPoints) {
    this.#image = image;
    this.#copies = copies;
    this.#recoveryPoints = recoveryPoints;
  }

  /** Checks that recovery found all synced records. */
  attach(member: ClusterNode, node: OdradekNode): void {
    for (const replica of this.#replicas.get(member.id)?.values() ?? []) {
      replica.log = undefined;
      replica.led = undefined;
    }
    const zeroingCount = zeroingsOf(member.machine.disk).length;
    const isZeroed = zeroingCount !== (this.#zeroingCounts.get(member.id) ?? 0);
    this.#zeroingCounts.set(member.id, zeroingCount);
    // If the page cache was lost, a zeroed sector after the recovery point is indistinguishable from a torn write.
    const cacheLost = this.#copies.lostPower(member.id) || this.#recoveryPoints.isDistrustful(member.id);
    for (const log of node.logs.all()) {
      const replica = this.#replica(member.id, log.name);
      const mayBeTorn = log.logEndOffset >= this.#recoveryPoints.of(member.id, log.name);
      const isExcused = isZeroed && cacheLost && mayBeTorn && log.logEndOffset < replica.syncedOffset;
      if (log.failed) this.#lose(replica);
      if (log.failed || isExcused) replica.lostEpoch = this.#brokerEpoch(member.id);
      // Record an excused loss now, in case the node crashes again at once. A corrupt log's loss is not
      // excused.
      if (isExcused) replica.syncedOffset = log.logEndOffset;
      if (log.failed || isExcused) continue;
      // With flush=os a power loss may drop records. `#copies` tracks which replicas are affected.
      if (this.#copies.mayLack(log.name, member.id)) replica.syncedOffset = log.logEndOffset;
      else if (log.logEndOffset < replica.syncedOffset && !isEmpty(replica)) {
        const ends = `it had synced up to ${replica.syncedOffset}, recovery found ${log.logEndOffset}`;
        throw new InvariantViolation(
          'synced records lost in a restart',
          `${log.name}, node ${member.id}: ${ends}`,
        );
      }
    }
  }

  onWiped({ id }: ClusterNode): void {
    for (const { partitions } of this.#image().sortedTopics()) {
      for (const { topicId, partition, replicas, isr, elr } of partitions) {
        if (!replicas.includes(id)) continue;
        const replica = this.#replica(id, `${topicId}-${partition}`);
        replica.syncedOffset = 0;
        replica.lostEpoch = this.#brokerEpoch(id);
        replica.isLost = isr.includes(id) || elr.includes(id);
      }
    }
  }

  /** Checks that the acknowledged records are on all ISR and ELR members. */
  onAcknowledged({ topicId, partition, endOffset }: Acknowledged): void {
    const image = this.#image().partition(topicId, partition);
    if (image) this.#safe(image, endOffset, 'acknowledged');
  }

  onCommitted(before: MetadataImage, after: MetadataImage): void {
    if (before.rewinds !== after.rewinds) this.#rewound(before, after);
    for (const topic of deltaOf(before.topics, after.topics).changed) {
      for (const partition of topic.partitions) {
        const { isr = [], replicas = [] } = before.partition(topic.id, partition.partition) ?? {};
        // A removed replica deletes its log, and starts empty if it is assigned again.
        for (const id of replicas)
          if (!partition.replicas.includes(id))
            this.#replicas.get(id)?.delete(`${topic.id}-${partition.partition}`);
        for (const id of partition.isr) if (!isr.includes(id)) this.#joined(id, partition);
        this.#changed(partition);
      }
    }
  }

  #rewound(before: MetadataImage, after: MetadataImage): void {
    for (const [topicId, partitions] of after.rewinds)
      for (const [partition, rewinds] of partitions) {
        const last = rewinds.at(-1);
        if (!last || last.leaderEpoch === before.rewinds.get(topicId)?.get(partition)?.at(-1)?.leaderEpoch)
          continue;
        const name = `${topicId}-${partition}`;
        this.#safeEnd.set(name, Math.min(last.offset, this.#safeEnd.get(name) ?? 0));
        this.#committedLog(name).rewind(last.offset);
        if (last.offset < (this.#committedEnds.get(name)?.offset ?? 0)) this.#committedEnds.delete(name);
      }
  }

  /** Returns the part of `end` that is not void in a log whose last record has `latestEpoch`. */
  #validEnd({ topicId, partition }: PartitionLog, latestEpoch: number, end: number): number {
    const rewinds = this.#image().rewinds.get(topicId)?.get(partition);
    return Math.min(end, rewinds?.find(({ leaderEpoch }) => latestEpoch < leaderEpoch)?.offset ?? end);
  }

  /** Handles a replica joining the ISR. It may have lost its data while the ISR change was being committed. */
  #joined(id: number, { topicId, partition }: PartitionImage): void {
    const replica = this.#replica(id, `${topicId}-${partition}`);
    if (replica.lostEpoch >= 0 && replica.lostEpoch === this.#brokerEpoch(id)) replica.isLost = true;
  }

  /**
   * Judges the election of a replica that was in neither the ISR nor the ELR. An eligible replica may have all committed
   * records too, because the controller cannot know whether the additional records of a longer log were committed.
   */
  objectionToLeader(
    { topicId, partition, leader }: PartitionImage,
    eligible: readonly number[],
  ): string | undefined {
    const name = `${topicId}-${partition}`;
    const { last } = this.#replica(leader, name);
    if (!last) return `node ${leader} has no log`;
    const lack = this.#lackOf(leader, name);
    if (lack) return lack;
    last.compareBatches(this.#committedOffset(name));
    const isWorse = (id: number) => {
      const other = this.#replica(id, name).last?.log;
      return !other || this.#lackOf(id, name) !== undefined || compareEnds(other, last.log) < 0;
    };
    const rivals = eligible.filter((id) => !isWorse(id));
    const isNeedless = rivals.length === eligible.length || rivals.some((id) => this.#image().isActive(id));
    return isNeedless ? `the eligible replicas [${rivals}] have logs that are as good` : undefined;
  }

  /**
   * Describes the committed records that a replica lacks, and accepts no excuse. Two logs with the same epoch at an
   * offset have the same batches up to it (KIP-101), which also holds if they are compacted.
   */
  #lackOf(nodeId: number, name: string): string | undefined {
    const { syncedOffset, last } = this.#replica(nodeId, name);
    const end = this.#committedOffset(name);
    if (!last || last.log.failed) return `node ${nodeId} has no valid log`;
    if (syncedOffset < end) return `node ${nodeId} has synced ${syncedOffset} of ${end} committed records`;
    const { offset = 0, epoch } = this.#committedEnds.get(name) ?? {};
    if (offset <= last.log.localLogStartOffset || last.log.epochAt(offset - 1) === epoch) return undefined;
    return `node ${nodeId} has another record at offset ${offset - 1} than the committed one of epoch ${epoch}`;
  }

  /** Once all copies of a `flush=os` partition have lost power, only what its later leaders commit remains. */
  #committedOffset(name: string): number {
    return (
      (this.#copies.isLossy(name) ? this.#committedEnds.get(name)?.offset : this.#safeEnd.get(name)) ?? 0
    );
  }

  #onLeaderCommitted(log: PartitionLog, offset: number): void {
    if (offset > (this.#committedEnds.get(log.name)?.offset ?? 0) || this.#copies.isLossy(log.name))
      this.#committedEnds.set(log.name, { offset, epoch: log.epochAt(offset - 1) });
  }

  /**
   * True if this event has emptied a follower outside the ISR and ELR, whose log ended before committed tombstones that
   * its leader has removed, while the leader has all committed records. `replica` is as of the previous event.
   */
  #startsOver(replica: Replica, { followed }: Partition, log: PartitionLog): boolean {
    const image = this.#image().partition(log.topicId, log.partition);
    if (!followed || !image || [...image.isr, ...image.elr].includes(replica.nodeId)) return false;
    const source = this.#replica(followed.core.leaderId, log.name).last?.log;
    if (!source || !log.config.isCompacted) return false;
    const { purgedOffset, logStartOffset } = source;
    const hasMissed = replica.endOffset < purgedOffset && purgedOffset <= (this.#safeEnd.get(log.name) ?? 0);
    // A follower that starts over at its own log start learns the leader's from its next fetch.
    const isEmptied =
      log.logEndOffset === log.localLogStartOffset &&
      log.logEndOffset <= Math.max(replica.startOffset, logStartOffset);
    // The response can outlast the leadership of its sender.
    const leader = image.leader === NO_LEADER ? followed.core.leaderId : image.leader;
    return hasMissed && isEmptied && this.#lackOf(leader, log.name) === undefined;
  }

  /** Rechecks the ISR and ELR members after a change to a partition. */
  #changed(image: PartitionImage): void {
    const name = `${image.topicId}-${image.partition}`;
    const end = this.#safeEnd.get(name) ?? 0;
    for (const id of image.replicas) {
      if (!image.isr.includes(id) && !image.elr.includes(id)) this.#replica(id, name).isLost = false;
    }
    for (const id of [...image.isr, ...image.elr]) this.#requireSynced(id, name, end, 'committed');
  }

  onReplicaChanged(member: ClusterNode, node: OdradekNode, partition: Partition, log: PartitionLog): void {
    const replica = this.#replica(member.id, log.name);
    if (replica.log !== log) this.#openedLog(member, node, replica, log);
    if (log.failed) this.#lose(replica);
    const { highWatermark, localLogStartOffset: logStartOffset, logEndOffset, syncedOffset } = log;
    const startsOver = highWatermark < replica.highWatermark && this.#startsOver(replica, partition, log);
    replica.startOffset = logStartOffset;
    replica.endOffset = logEndOffset;
    if (syncedOffset !== replica.syncedOffset) this.#synced(replica, partition, syncedOffset);
    if (highWatermark !== replica.highWatermark) {
      const change = `${replica.highWatermark} to ${highWatermark}`;
      // The high watermark may decrease only if flush=os data was lost and an incomplete replica became
      // leader.
      const lowest = startsOver
        ? highWatermark
        : this.#validEnd(log, replica.latestEpoch, replica.highWatermark);
      if (highWatermark < lowest && !this.#copies.mayLack(log.name, member.id))
        this.#fail('high watermark goes back', replica, change);
      // The reader has passed records that are now truncated.
      if (lowest < replica.highWatermark) this.#openedLog(member, node, replica, log);
      // A corrupt log may end before its recorded start offset, but it is never read.
      if (!log.failed && (highWatermark < logStartOffset || highWatermark > logEndOffset))
        this.#fail(
          'high watermark outside the log',
          replica,
          `${change} in ${logStartOffset}..${logEndOffset}`,
        );
      replica.highWatermark = highWatermark;
      const image = this.#image().partition(log.topicId, log.partition);
      const validEnd = this.#validEnd(log, log.latestEpoch, highWatermark);
      if (image) this.#safe(image, validEnd, 'below the high watermark');
      if (partition.led && partition.led.core.leaderEpoch === image?.leaderEpoch)
        this.#onLeaderCommitted(log, validEnd);
      if (partition.led) this.#checkMaximalIsr(replica, partition.led, highWatermark);
      if (isComparable(member, log) && !this.#copies.mayLack(log.name, member.id))
        replica.durable?.readTo(Math.min(validEnd, durableOffsetOf(log)), logStartOffset);
    } else if (!log.failed && (logStartOffset > highWatermark || logEndOffset < highWatermark)) {
      const range = `${highWatermark} in ${logStartOffset}..${logEndOffset}`;
      this.#fail('high watermark outside the log', replica, range);
    }
    replica.latestEpoch = log.latestEpoch;
    const { led } = partition;
    if (led !== replica.led) this.#roleChanged(member, replica, led);
    if (led) this.#deposed.check(member.id, led, log);
    if (led && led.core.maximalIsr !== replica.maximalIsr) this.#checkMaximalIsr(replica, led, highWatermark);
  }

  #openedLog(member: ClusterNode, node: OdradekNode, replica: Replica, log: PartitionLog): void {
    // The log may be new or reset after corruption. `#requireSynced` checks whether it may lack records.
    replica.log = log;
    replica.highWatermark = 0;
    const directory = `${node.config.dataDir}/log/${log.name}`;
    const who = `node ${member.id}`;
    const { disk } = member.machine;
    const journal = this.#journals.get(node) ?? new DurableJournal(disk, `${node.config.dataDir}/log`);
    this.#journals.set(node, journal);
    const onBatch = log.config.erasure && ((batch: Uint8Array) => this.#erased.add(who, log, batch));
    const committed = this.#committedLog(log.name);
    replica.durable = new DurableReader(disk, journal, directory, who, committed, onBatch);
    const compareBatches = (endOffset: number) => {
      const reader = new DurableReader(disk, journal, directory, who, committed, onBatch && (() => {}));
      if (isComparable(member, log))
        reader.readTo(Math.min(endOffset, durableOffsetOf(log)), log.localLogStartOffset);
    };
    replica.last = { log, compareBatches };
  }

  #synced(replica: Replica, partition: Partition, syncedOffset: number): void {
    const shrank = syncedOffset < replica.syncedOffset;
    replica.syncedOffset = syncedOffset;
    if (!shrank) return;
    const image = this.#image().partition(partition.topicId, partition.partition);
    if (image) this.#changed(image);
  }

  #roleChanged(member: ClusterNode, replica: Replica, led: PartitionLeader | undefined): void {
    replica.led = led;
    replica.maximalIsr = undefined;
    if (!led) return;
    const key = `${replica.name} epoch ${led.core.leaderEpoch}`;
    const who = `${member.id}/${member.machine.incarnation.number}`;
    const other = this.#leaders.get(key);
    if (other !== undefined && other !== who)
      throw new InvariantViolation('two partition leaders in one epoch', `${key}: ${other} and ${who}`);
    this.#leaders.set(key, who);
  }

  #checkMaximalIsr(replica: Replica, { core }: PartitionLeader, highWatermark: number): void {
    replica.maximalIsr = core.maximalIsr;
    // Skip a deposed leader, whose ISR is stale.
    const image = this.#leaderImage(replica);
    if (image?.leaderEpoch !== core.leaderEpoch) return;
    // If the leader has missed an ISR change, check only the members of the committed ISR.
    const isBehind = image.partitionEpoch > core.partitionEpoch;
    for (const id of core.maximalIsr) {
      if (!image.isr.includes(id) && (isBehind || this.#isProofLost(id, replica.name, core))) continue;
      this.#requireSynced(id, replica.name, highWatermark, 'the high watermark');
    }
  }

  /**
   * Returns true if the leader proposes a follower because of a delayed fetch, sent before the follower lost
   * its data. The controller rejects this, since that broker epoch is fenced or stale (KIP-841, KIP-903).
   */
  #isProofLost(id: number, name: string, core: PartitionLeader['core']): boolean {
    const follower = core.describeFollowers().find(({ brokerId }) => brokerId === id);
    return follower !== undefined && follower.caughtUpEpoch <= this.#replica(id, name).lostEpoch;
  }

  #brokerEpoch(id: number): number {
    return this.#image().brokers.get(id)?.epoch ?? -1;
  }

  #leaderImage({ log }: Replica): PartitionImage | undefined {
    return log && this.#image().partition(log.topicId, log.partition);
  }

  #safe(image: PartitionImage, end: number, why: string): void {
    const name = `${image.topicId}-${image.partition}`;
    if (end <= (this.#safeEnd.get(name) ?? 0)) return;
    this.#safeEnd.set(name, end);
    for (const id of [...image.isr, ...image.elr]) this.#requireSynced(id, name, end, why);
  }

  /** Marks a replica that went offline with a corrupt log. It is exempt until it has left the ISR and ELR. */
  #lose(replica: Replica): void {
    const [topicId = '', partition] = [replica.name.slice(0, 22), Number(replica.name.slice(23))];
    const { isr = [], elr = [] } = this.#image().partition(topicId, partition) ?? {};
    replica.isLost ||= [...isr, ...elr].includes(replica.nodeId);
    this.#copies.onLost(replica.name, replica.nodeId);
  }

  #requireSynced(nodeId: number, name: string, end: number, why: string): void {
    const replica = this.#replica(nodeId, name);
    if (replica.syncedOffset < end && !replica.isLost && !this.#copies.mayLack(name, nodeId))
      this.#fail('in-sync replica lacks records', replica, `synced ${replica.syncedOffset}, ${why}: ${end}`);
  }

  #replica(nodeId: number, name: string): Replica {
    const ofNode = this.#replicas.get(nodeId) ?? new Map<string, Replica>(NO_REPLICAS);
    this.#replicas.set(nodeId, ofNode);
    let replica = ofNode.get(name);
    if (!replica) {
      replica = {
        nodeId,
        name,
        syncedOffset: 0,
        startOffset: 0,
        endOffset: 0,
        highWatermark: 0,
        latestEpoch: -1,
        isLost: false,
        lostEpoch: -1,
        log: undefined,
        led: undefined,
        maximalIsr: undefined,
        durable: undefined,
        last: undefined,
      };
      ofNode.set(name, replica);
    }
    return replica;
  }

  #committedLog(name: string): CommittedLog {
    const log = this.#committed.get(name) ?? new CommittedLog(name);
    this.#committed.set(name, log);
    return log;
  }

  #fail(rule: string, replica: Replica, message: string): never {
    throw new InvariantViolation(rule, `${replica.name}, node ${replica.nodeId}: ${message}`);
  }
}

/** Returns true if the replica has no records to lose, as after a reset to the leader's log start offset. */
const isEmpty = ({ startOffset, syncedOffset }: Replica) => startOffset >= syncedOffset;

/** Replicas compact independently, so the `compacted` workload compares such logs instead. */
const isComparable = ({ machine }: ClusterNode, log: PartitionLog) =>
  !log.config.isCompacted && !machine.disk.isRotten;

/** Orders logs by the epoch of their last record, and then by their length. */
const compareEnds = (a: PartitionLog, b: PartitionLog): number =>
  a.epochAt(a.logEndOffset - 1) - b.epochAt(b.logEndOffset - 1) || a.logEndOffset - b.logEndOffset;

/** Returns the offset up to which the log claims to be durable. */
function durableOffsetOf(log: PartitionLog): number {
  if (log.config.flush === 'sync') return log.syncedOffset;
  return log.failed ? 0 : (log.checkpoint()?.recoveryPoint ?? 0);
}
