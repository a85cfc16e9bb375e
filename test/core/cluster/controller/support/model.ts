/**
 * A simple model of the brokers' logs, driven by a real controller. A write reaches the whole ISR at once and
 * is acknowledged if the ISR is large enough. Every cleanly elected leader must have all acknowledged writes.
 */

import {
  minIsrOf,
  NO_LEADER,
  type PartitionImage,
  replicationFactorOf,
  type TopicImage,
} from '../../../../../src/core/cluster/metadata/image.ts';
import { ZERO_UUID } from '../../../../../src/core/protocol/bytes/uuid.ts';
import { AlterPartitionReassignments } from '../../../../../src/core/protocol/messages/alter-partition-reassignments.ts';
import { CreatePartitions } from '../../../../../src/core/protocol/messages/create-partitions.ts';
import { DeleteTopics } from '../../../../../src/core/protocol/messages/delete-topics.ts';
import { ElectLeaders } from '../../../../../src/core/protocol/messages/elect-leaders.ts';
import { Harness, type TestBroker } from './harness.ts';

/** A random step. The numbers select its targets, modulo the available choices. */
export interface Step {
  readonly kind: keyof typeof WEIGHTS;
  readonly a: number;
  readonly b: number;
  readonly c: number;
}

/** The relative frequency of each step, chosen so that recovery steps do not mask the faults. */
export const WEIGHTS = {
  start: 6,
  restart: 4,
  heartbeat: 2,
  beatAll: 12,
  staleHeartbeat: 1,
  stop: 1,
  kill: 8,
  sleep: 3,
  topic: 2,
  delete: 0.2,
  grow: 0.5,
  config: 1,
  isr: 5,
  replay: 3,
  rejoinAll: 8,
  prefer: 2,
  write: 12,
  commit: 20,
  failover: 2,
  move: 6,
  cancelMove: 1,
  fillDisks: 3,
} as const;

export const HEALTHY = {
  unreachable: [],
  fencedButAlive: [],
  lagging: [],
  syncMs: 3,
  isBusy: false,
  isDiskFull: false,
};

const BROKERS = 4;
const TOPICS = ['a', 'b', '__proto__'];

export class Model {
  readonly h: Harness;
  /** The running, registered process of each broker, by broker id. */
  readonly #running = new Map<number, TestBroker>();
  /** The most recently started process of each broker. */
  readonly #boots = new Map<number, number>();
  readonly #directories = new Map<number, number>();
  /** Brokers that have not yet reported their unclean shutdown to the controller. */
  readonly #unclean = new Set<number>();
  readonly #logs = new Map<string, Set<number>>();
  readonly #last = new Map<string, PartitionImage>();
  readonly #acked = new Map<string, number[]>();
  /** ISR changes that leaders have proposed and that have no response yet. */
  readonly #pending = new Map<string, Set<{ ids: number[]; partitionEpoch: number }>>();
  /** Delayed requests that have not been delivered yet. */
  readonly #late: (() => Promise<unknown>)[] = [];
  /** Requests that the network may deliver again. */
  readonly #sent: (() => Promise<unknown>)[] = [];
  #value = 0;
  /** Counts events, to check the generator's coverage. */
  readonly seen = { acks: 0, losses: 0, elections: 0, fromElr: 0, joins: 0, moves: 0 };

  constructor(seed: number) {
    this.h = new Harness({ leaderRebalanceIntervalMs: 4_000 }, seed);
    this.h.autoCommit = false;
  }

  async step({ kind, a, b, c }: Step): Promise<void> {
    const { h } = this;
    const id = 1 + (a % BROKERS);
    const broker = this.#running.get(id);
    const topicName = TOPICS[a % TOPICS.length] ?? 'a';
    switch (kind) {
      case 'start':
        if (!broker) await this.#boot(id, b % 4 !== 0, c % 10 === 0);
        break;
      case 'restart':
        this.#running.delete(id);
        await this.#boot(id, b % 2 === 0, false);
        break;
      case 'heartbeat':
        if (broker)
          this.#send(() => h.heartbeat(broker, { wantFence: b % 9 === 0, offset: h.image.index - (c % 3) }));
        break;
      case 'beatAll':
        for (const each of this.#running.values()) this.#send(() => h.heartbeat(each));
        break;
      case 'staleHeartbeat':
        if (broker) this.#send(() => h.heartbeat({ ...broker, epoch: broker.epoch - 1 }));
        break;
      case 'stop':
        if (broker) this.#send(() => h.heartbeat(broker, { wantShutDown: true }));
        break;
      case 'kill':
        this.#running.delete(id);
        this.#boots.delete(id);
        if (b % 2 === 0) h.shell.brokerUnreachable(id);
        break;
      case 'sleep':
        h.time.advance(b * 40);
        break;
      case 'topic':
        this.#createTopic(topicName, b, c);
        break;
      case 'delete':
        this.#send(() =>
          h.call(DeleteTopics, { topics: [{ name: topicName, topicId: ZERO_UUID }], timeoutMs: 1 }),
        );
        break;
      case 'grow': {
        const topics = [{ name: topicName, count: b % 6, assignments: null }];
        this.#send(() => h.call(CreatePartitions, { topics, timeoutMs: 1, validateOnly: false }));
        break;
      }
      case 'config':
        this.#send(() => h.alterConfig(topicName, 'min.insync.replicas', b % 4 === 0 ? null : String(b % 4)));
        break;
      case 'isr':
        this.#alterIsr(a, b, c);
        break;
      case 'replay':
        if (b % 3 === 0) this.#sent[a % (this.#sent.length || 1)]?.().catch(ignore);
        else
          this.#late
            .splice(a % (this.#late.length || 1), 1)[0]?.()
            .catch(ignore);
        break;
      case 'rejoinAll':
        for (const [, partition] of this.#partitions()) this.#rejoin(partition);
        break;
      case 'prefer':
        this.#send(() => h.call(ElectLeaders, { electionType: 0, topicPartitions: null, timeoutMs: 1 }));
        break;
      case 'write':
        for (const [topic, partition] of this.#partitions()) this.#write(topic, partition);
        break;
      case 'move': {
        const all = [1, 2, 3, 4].map((each) => 1 + ((each + b) % BROKERS));
        this.#reassign(a, all.slice(0, 1 + (c % 3)));
        break;
      }
      case 'cancelMove':
        this.#reassign(a, null);
        break;
      case 'fillDisks':
        await this.#fillDisks(b);
        break;
      case 'commit':
        h.commit(b % 4 === 0 ? Number.POSITIVE_INFINITY : b % 4);
        break;
      case 'failover':
        h.depose(b % 3);
        h.elect();
        break;
    }
    await settle();
    this.check();
  }

  /** Checks that every running leader has all acknowledged writes. */
  check(): void {
    for (const [topic, p] of this.#partitions()) {
      this.#count(topic, p);
      if (p.leader === NO_LEADER || this.#sameIncarnation(p.leader) === undefined) continue;
      const held = this.#log(p, p.leader);
      const lost = (this.#acked.get(key(p)) ?? []).filter((value) => !held.has(value));
      if (lost.length > 0)
        throw new Error(
          `${topic.name}: leader ${p.leader} lost acknowledged ${lost} of ${JSON.stringify(p)}`,
        );
    }
  }

  #count(topic: TopicImage, p: PartitionImage): void {
    const before = this.#last.get(key(p));
    this.#last.set(key(p), p);
    if (!before || before === p) return;
    if (p.leader !== NO_LEADER && p.leader !== before.leader) this.seen.elections++;
    if (p.leader !== before.leader && before.elr.includes(p.leader)) this.seen.fromElr++;
    if (p.isr.length > before.isr.length) this.seen.joins++;
    // Reducing a `flush=os` topic to one replica accepts any loss on that replica that is not yet reported.
    const isReduced = replicationFactorOf(p) === 1 && replicationFactorOf(before) > 1;
    if (isReduced && topic.config.flush === 'os')
      this.#acked.set(key(p), [...this.#log(p, p.isr[0] ?? NO_LEADER)]);
    // A removed replica deletes its log.
    const removed = before.replicas.filter((id) => !p.replicas.includes(id));
    for (const id of removed) this.#log(p, id).clear();
    if (removed.length > 0) this.seen.moves++;
  }

  /** Reports the disks of the brokers in the bit mask as full, and the others as having room, until that is confirmed. */
  async #fillDisks(mask: number): Promise<void> {
    for (let round = 0; round < 3; round++) {
      for (const broker of this.#running.values()) {
        const health = { ...HEALTHY, isDiskFull: ((mask >> (broker.id - 1)) & 1) === 1 };
        this.#send(() => this.h.heartbeat(broker, { health }));
      }
      await settle();
      this.h.time.advance(600);
    }
  }

  /** Sends a request, ignoring failures, and saves it so that it can be delivered again. */
  #send(request: () => Promise<unknown>): void {
    this.#sent.push(request);
    request().catch(ignore);
  }

  /** Starts a broker process. It loses unsynced writes unless `clean`, and all data if `wiped`. */
  async #boot(id: number, clean: boolean, wiped: boolean): Promise<void> {
    if (wiped) this.#directories.set(id, ++this.#value + 100);
    if (!clean) this.#unclean.add(id);
    for (const [topic, partition] of this.#partitions()) {
      const unsynced = !clean && topic.config.flush === 'os' && !isSole(partition);
      if (wiped || unsynced) this.#lose(partition, id);
    }
    const boot = ++this.#value;
    this.#boots.set(id, boot);
    const directory = this.#directories.get(id) ?? id;
    const registered = this.h.register(id, { clean: !this.#unclean.has(id), rack: `r${id % 2}`, directory });
    registered.then((broker) => {
      // Ignore a response to a process that has since exited.
      if (this.#boots.get(id) !== boot) return;
      this.#running.set(id, broker);
      this.#unclean.delete(id);
    }, ignore);
    await settle();
  }

  #lose(p: PartitionImage, id: number): void {
    if (this.#log(p, id).size > 0) this.seen.losses++;
    this.#log(p, id).clear();
  }

  #createTopic(name: string, b: number, c: number): void {
    const configs = [
      { name: 'min.insync.replicas', value: String(1 + (b % 3)) },
      { name: 'flush', value: c % 2 === 0 ? 'sync' : 'os' },
    ];
    this.#send(() =>
      this.h.createTopic(name, { numPartitions: 1 + (b % 3), replicationFactor: 1 + (c % 3), configs }),
    );
  }

  #reassign(a: number, replicas: number[] | null): void {
    const all = [...this.#partitions()];
    const [topic, p] = all[a % (all.length || 1)] ?? [];
    if (!topic || !p) return;
    const topics = [{ name: topic.name, partitions: [{ partitionIndex: p.partition, replicas }] }];
    this.#send(() =>
      this.h.call(AlterPartitionReassignments, { timeoutMs: 1, allowReplicationFactorChange: true, topics }),
    );
  }

  /** Has the leader propose a random subset of the replicas as ISR, possibly with a stale epoch. */
  #alterIsr(a: number, b: number, c: number): void {
    const all = [...this.#partitions()];
    const [, p] = all[a % (all.length || 1)] ?? [];
    const leader = p && this.#sameIncarnation(p.leader);
    if (!p || !leader) return;
    const isr = p.replicas.filter((id, i) => id === p.leader || (b >> i) & 1);
    this.#propose(p, leader, isr, { skew: c % 5 === 0 ? -1 : 0, delayed: c % 2 === 0 });
  }

  #rejoin(p: PartitionImage): void {
    const leader = this.#sameIncarnation(p.leader);
    const alive = p.replicas.filter((id) => this.#sameIncarnation(id));
    if (leader && alive.length > p.isr.length) this.#propose(p, leader, alive, { skew: 0, delayed: false });
  }

  /**
   * Proposes an ISR. Joining replicas catch up and receive all later writes. The request may be delayed or
   * duplicated.
   */
  #propose(
    p: PartitionImage,
    leader: TestBroker,
    isr: number[],
    { skew, delayed }: { skew: number; delayed: boolean },
  ): void {
    const members = isr.map((id) => this.#sameIncarnation(id)).filter((member) => member !== undefined);
    for (const { id } of members) for (const value of this.#log(p, leader.id)) this.#log(p, id).add(value);
    const proposal = { ids: members.map((member) => member.id), partitionEpoch: p.partitionEpoch };
    const pending = this.#pending.get(key(p)) ?? new Set();
    this.#pending.set(key(p), pending.add(proposal));
    const request = async () => {
      // A leader does not retry after it has received a response.
      if (!pending.has(proposal)) return;
      const partitionEpoch = p.partitionEpoch + skew;
      const response = await this.h.alterIsrOf(leader, members, { partition: p, partitionEpoch });
      if (response.errorCode !== 0) pending.delete(proposal);
    };
    if (delayed) this.#late.push(request);
    else this.#send(request);
  }

  /** Writes to the maximal ISR: the committed ISR plus the members of all pending proposals (KIP-497). */
  #write(topic: TopicImage, p: PartitionImage): void {
    if (p.leader === NO_LEADER || p.isr.length < minIsrOf(topic, p)) return;
    const pending = [...(this.#pending.get(key(p)) ?? [])];
    const inFlight = pending.filter((proposal) => proposal.partitionEpoch === p.partitionEpoch);
    const maximal = [...new Set([...p.isr, ...inFlight.flatMap((proposal) => proposal.ids)])];
    if (!maximal.every((id) => this.#sameIncarnation(id))) return;
    const value = ++this.#value;
    for (const id of maximal) this.#log(p, id).add(value);
    this.seen.acks++;
    this.#acked.set(key(p), [...(this.#acked.get(key(p)) ?? []), value]);
  }

  /** Returns a broker's running process if its epoch matches the registration in the image. */
  #sameIncarnation(id: number): TestBroker | undefined {
    const broker = this.#running.get(id);
    return broker && this.h.image.brokers.get(id)?.epoch === broker.epoch ? broker : undefined;
  }

  *#partitions(): Iterable<[TopicImage, PartitionImage]> {
    for (const topic of this.h.image.sortedTopics())
      for (const partition of topic.partitions) yield [topic, partition];
  }

  #log(p: PartitionImage, id: number): Set<number> {
    const name = `${key(p)}@${id}`;
    const log = this.#logs.get(name) ?? new Set<number>();
    this.#logs.set(name, log);
    return log;
  }
}

const key = (p: PartitionImage) => `${p.topicId}-${p.partition}`;
/** True for a sole replica, which stays eligible after an unclean shutdown even with `flush=os`. */
const isSole = (p: PartitionImage) => replicationFactorOf(p) === 1 && p.isr.length <= 1;
const ignore = () => undefined;

async function settle(): Promise<void> {
  for (let i = 0; i < 6; i++) await Promise.resolve();
}
