import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import type { OdradekNode } from '../../src/node/odradek-node.ts';
import type { ClusterNode, SimCluster } from '../cluster/sim-cluster.ts';
import type { Incarnation } from '../sim/event.ts';
import { Acknowledgements } from './acknowledgements.ts';
import { BrokerSessionsWatch } from './broker-sessions.ts';
import { Candidates } from './candidates.ts';
import { ClassicAssignments } from './classic-assignments.ts';
import { DeposedControllers } from './deposed-controllers.ts';
import { FencedEpochs } from './fenced-epochs.ts';
import { FencedMembers } from './fenced-members.ts';
import { ImageWatch } from './image-watch.ts';
import type { Invariant } from './invariant.ts';
import { LevelWatch } from './level-watch.ts';
import { MovedPartitions } from './moved-partitions.ts';
import { QuorumWatch } from './quorum-watch.ts';
import { RecoveredQuorumLogs } from './recovered-quorum-logs.ts';
import { RecoveryPoints } from './recovery-points.ts';
import { RemovedLogs } from './removed-logs.ts';
import { ReplicaChanges } from './replica-changes.ts';
import { ReplicaWatch } from './replica-watch.ts';
import { RunningTime } from './running-time.ts';
import { TopicResponses } from './topic-responses.ts';
import { UnsyncedCopies } from './unsynced-copies.ts';
import { VotersWatch } from './voters.ts';

/**
 * After every event, checks the invariants on the affected node. A violation fails the run. The checks are
 * incremental and inspect only what changed.
 */
export class ClusterWatch {
  readonly quorum: QuorumWatch;
  readonly images = new ImageWatch();
  readonly copies: UnsyncedCopies;
  readonly #all: readonly Invariant[];
  readonly #time: RunningTime;
  /** The invariants that implement `check`, and those that implement `onReplicaChanged`. */
  readonly #ofNodes: readonly Invariant[];
  readonly #ofReplicas: readonly Invariant[];
  readonly #changes = new ReplicaChanges();
  readonly #byName = new Map<string, ClusterNode>();
  /** The first violation that `guarded` caught. */
  #violation: unknown;

  /** @param others Factories for additional observers, which get the same callbacks as the invariants. */
  constructor(
    cluster: SimCluster,
    others: readonly ((cluster: SimCluster, image: () => MetadataImage) => Invariant)[] = [],
  ) {
    this.quorum = new QuorumWatch(
      (entry) => this.#onCommitted(entry),
      (check) => this.guarded(check),
    );
    const image = () => this.images.image;
    this.copies = new UnsyncedCopies(cluster, image);
    this.#time = new RunningTime(cluster);
    const replicas = new ReplicaWatch(image, this.copies, new RecoveryPoints(cluster));
    this.images.objectionToLeader = (partition, eligible) => replicas.objectionToLeader(partition, eligible);
    this.#all = [
      this.quorum,
      new VotersWatch((check) => this.guarded(check)),
      this.copies,
      replicas,
      new Acknowledgements((acknowledged) => replicas.onAcknowledged(acknowledged)),
      new LevelWatch(),
      new FencedEpochs((check) => this.guarded(check)),
      new RecoveredQuorumLogs(cluster),
      new TopicResponses(this.images, (check) => this.guarded(check)),
      new FencedMembers(cluster, (check) => this.guarded(check)),
      new ClassicAssignments(),
      new DeposedControllers(this.#time, (check) => this.guarded(check)),
      new Candidates(cluster, this.#time, (check) => this.guarded(check)),
      new BrokerSessionsWatch(cluster, this.#time, (check) => this.guarded(check)),
      new MovedPartitions(),
      new RemovedLogs(image, (check) => this.guarded(check)),
      ...others.map((make) => make(cluster, image)),
    ];
    this.#ofNodes = this.#all.filter(({ check }) => check);
    this.#ofReplicas = this.#all.filter(({ onReplicaChanged }) => onReplicaChanged);
    for (const member of cluster.nodes) this.#byName.set(member.machine.name, member);
    cluster.onOpened.push((member, node) => {
      this.#watchRestores(member, node);
      this.#changes.attach(node);
      for (const invariant of this.#all) invariant.attach?.(member, node);
    });
    cluster.onWiped.push((member) => {
      for (const invariant of this.#all) invariant.onWiped?.(member);
    });
    cluster.onRecovered.push((recovered) => this.#onRecovered(recovered));
    cluster.world.onAfterEvent.push((happenedTo) => this.#check(happenedTo));
  }

  /** Runs a check and defers its error until after the event, so that the node's code cannot catch it. */
  guarded(check: () => void): void {
    try {
      check();
    } catch (error) {
      this.#violation ??= error;
    }
  }

  #watchRestores({ id }: ClusterNode, { store }: OdradekNode): void {
    const restore = store.restore.bind(store);
    store.restore = (index, bytes) => {
      this.guarded(() => this.images.onRestored(id, index, bytes));
      restore(index, bytes);
    };
  }

  #onCommitted(entry: { readonly index: number; readonly payload: Uint8Array }): void {
    const before = this.images.image;
    this.images.onCommitted(entry);
    for (const invariant of this.#all) invariant.onCommitted?.(before, this.images.image);
  }

  #onRecovered(recovered: MetadataImage): void {
    const before = this.images.image;
    this.images.onRecovered(recovered);
    for (const invariant of this.#all) invariant.onRecovered?.(recovered);
    for (const invariant of this.#all) invariant.onCommitted?.(before, recovered);
  }

  #check(happenedTo: Incarnation | undefined): void {
    if (this.#violation !== undefined) throw this.#violation;
    if (!happenedTo?.alive) return;
    const member = this.#byName.get(happenedTo.node.name);
    const node = member?.node;
    if (!node || member.machine.incarnation !== happenedTo) return;
    this.#time.of(member);
    this.#changes.forEach(node, (partition, log) => {
      for (const invariant of this.#ofReplicas) invariant.onReplicaChanged?.(member, node, partition, log);
    });
    for (const invariant of this.#ofNodes) invariant.check?.(member, node);
  }
}
