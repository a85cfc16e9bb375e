/**
 * Simulates a quorum of Raft cores in one process, with in-memory models of the driver, network, disks and
 * time. The invariants in `quorum-checks.ts` are checked after each event. The same options always produce
 * the same run.
 */

import { RaftCore } from '../../../../../src/core/cluster/raft/core.ts';
import type {
  Effect,
  Input,
  PersistEffect,
  RaftLimits,
  ReplicaKey,
  Request,
  VoterChange,
  VoterSet,
} from '../../../../../src/core/cluster/raft/types.ts';
import { DEFAULT_RAFT_LIMITS, keyOf } from '../../../../../src/core/cluster/raft/types.ts';
import { crc32c } from '../../../../../src/core/protocol/bytes/crc32c.ts';
import { PROTOCOL_VERSION } from '../../../../../src/core/protocol/protocol-version.ts';
import { blank, keepSnapshot, type SimDurable, write } from './durable.ts';
import { QuorumChecks } from './quorum-checks.ts';
import { type AppliedState, applyEntry, decodeState, encodeState } from './state-machine.ts';

export interface SimReplica {
  key: ReplicaKey;
  core: RaftCore | undefined;
  incarnation: number;
  durable: SimDurable;
  /** In-flight writes, and the actions that wait for them. */
  diskQueue: (PersistEffect | (() => void))[];
  isSyncing: boolean;
  /** Extra latency for each fsync on this disk. */
  syncDelayMs: number;
  tokens: Map<number, (effect: Effect & { kind: 'reply' }) => void>;
  applied: AppliedState;
  leading: number | undefined;
  armedMs: number | undefined;
}

export interface SimOptions {
  readonly seed: number;
  readonly voters: number;
  readonly observers?: number;
  readonly lossRatio?: number;
  readonly repeatRatio?: number;
  readonly delayMs?: number;
  readonly snapshotEvery?: number;
  readonly featureLevel?: number;
  readonly limits?: Partial<RaftLimits>;
}

interface SimEvent {
  readonly atMs: number;
  readonly id: number;
  readonly run: () => void;
}

export class QuorumSim {
  readonly replicas = new Map<number, SimReplica>();
  /** The initial voters. */
  readonly voters: readonly ReplicaKey[];
  readonly checks: QuorumChecks;
  readonly notes: string[] = [];
  nowMs = 0;
  /** Fault injection settings, which `heal` resets. */
  lossRatio: number;
  repeatRatio: number;
  delayMs: number;
  readonly cuts = new Set<string>();
  /** Discarded disks by replica key, kept to verify earlier acknowledgements. */
  readonly lostDisks = new Map<string, SimDurable>();
  /** Called before each request is sent. A scripted test returns true to drop it. */
  intercept: ((from: number, to: number, request: Request) => boolean) | undefined;
  readonly #limits: RaftLimits;
  readonly #snapshotEvery: number;
  readonly #featureLevel: number;
  #random: number;
  #events: SimEvent[] = [];
  #nextId = 1;
  #proposals = 0;

  constructor(options: SimOptions) {
    this.#random = options.seed >>> 0;
    this.lossRatio = options.lossRatio ?? 0;
    this.repeatRatio = options.repeatRatio ?? 0;
    this.delayMs = options.delayMs ?? 2;
    this.#snapshotEvery = options.snapshotEvery ?? Number.POSITIVE_INFINITY;
    this.#featureLevel = options.featureLevel ?? PROTOCOL_VERSION;
    this.#limits = { ...DEFAULT_RAFT_LIMITS, trailingEntries: 2, snapshotChunkBytes: 16, ...options.limits };
    const key = (id: number): ReplicaKey => ({ id, directoryId: `disk-${id}` });
    this.voters = Array.from({ length: options.voters }, (_, at) => key(at + 1));
    this.checks = new QuorumChecks(this);
    const observers = Array.from({ length: options.observers ?? 0 }, (_, at) => key(options.voters + at + 1));
    for (const replica of [...this.voters, ...observers]) this.#add(replica);
  }

  random(): number {
    this.#random = (Math.imul(this.#random, 1664525) + 1013904223) >>> 0;
    return this.#random / 2 ** 32;
  }

  replica(id: number): SimReplica {
    const replica = this.replicas.get(id);
    if (!replica) throw new Error(`no replica ${id}`);
    return replica;
  }

  state(id: number) {
    const { core } = this.replica(id);
    if (!core) throw new Error(`replica ${id} is down`);
    return core.state;
  }

  /** Returns the running leaders, newest epoch first. */
  leaders(): SimReplica[] {
    const leaders = [...this.replicas.values()].filter((replica) => replica.core?.state.role === 'leader');
    return leaders.sort((a, b) => (b.core?.state.epoch ?? 0) - (a.core?.state.epoch ?? 0));
  }

  #add(key: ReplicaKey): void {
    const replica: SimReplica = {
      key,
      core: undefined,
      incarnation: 0,
      durable: blank(this.voters),
      diskQueue: [],
      isSyncing: false,
      syncDelayMs: 0,
      tokens: new Map(),
      applied: { index: 0, hash: 0 },
      leading: undefined,
      armedMs: undefined,
    };
    this.replicas.set(key.id, replica);
    this.start(key.id);
  }

  start(id: number): void {
    const replica = this.replica(id);
    if (replica.core) return;
    replica.incarnation++;
    const { hardState, snapshot, entries, snapshots } = replica.durable;
    replica.applied = decodeState(snapshots.get(snapshot.index));
    replica.leading = undefined;
    replica.armedMs = undefined;
    const start = {
      self: replica.key,
      seeds: [...this.replicas.values()].map(({ key }) => ({ id: key.id, directoryId: '' })),
      hardState,
      snapshot,
      entries,
      limits: this.#limits,
    };
    replica.core = new RaftCore(
      {
        ...start,
        trust: 'unconfirmed',
        featureLevel: this.#featureLevel,
        randomSeed: Math.floor(this.random() * 2 ** 32),
      },
      this.nowMs,
    );
    this.#armTick(replica);
  }

  /** Crashes a node. A random prefix of its in-flight writes reaches the disk. */
  crash(id: number): void {
    const replica = this.replica(id);
    if (!replica.core) return;
    replica.core = undefined;
    const survivors = replica.diskQueue.slice(0, Math.floor(this.random() * (replica.diskQueue.length + 1)));
    for (const item of survivors) if (typeof item !== 'function') write(replica.durable, item);
    replica.diskQueue = [];
    replica.isSyncing = false;
    replica.tokens.clear();
  }

  /** Replaces a node's disk with an empty one that has a new directory id. */
  wipe(id: number): void {
    this.crash(id);
    const replica = this.replica(id);
    this.lostDisks.set(keyOf(replica.key), replica.durable);
    // The node joins with the voter set reported by a random peer.
    const peers = [...this.replicas.values()].filter((peer) => peer.core && peer !== replica);
    const peer = peers[Math.floor(this.random() * peers.length)];
    replica.durable = blank(peer?.core?.state.voters ?? this.voters);
    replica.key = { id, directoryId: `disk-${id}-of-${this.#nextId++}` };
  }

  /** Replaces a node's current disk with one that it had earlier. */
  returnDisk(key: ReplicaKey): void {
    const durable = this.lostDisks.get(keyOf(key));
    if (!durable) throw new Error(`the disk ${keyOf(key)} was never lost`);
    this.crash(key.id);
    const replica = this.replica(key.id);
    this.lostDisks.set(keyOf(replica.key), replica.durable);
    this.lostDisks.delete(keyOf(key));
    replica.durable = durable;
    replica.key = key;
  }

  cut(from: number, to: number): void {
    this.cuts.add(`${from}>${to}`);
  }

  isolate(id: number): void {
    for (const other of this.replicas.keys()) {
      this.cut(id, other);
      this.cut(other, id);
    }
  }

  heal(): void {
    this.cuts.clear();
    this.lossRatio = 0;
    this.repeatRatio = 0;
    this.intercept = undefined;
    for (const replica of this.replicas.values()) {
      replica.syncDelayMs = 0;
      this.start(replica.key.id);
    }
  }

  /** Proposes an entry to a node. Returns false if that node does not accept proposals. */
  propose(id: number, payload = `p${this.#proposals++}`): boolean {
    const replica = this.replica(id);
    if (!replica.core?.canPropose) return false;
    this.input(replica, { kind: 'propose', payload: new TextEncoder().encode(payload) });
    this.schedule(0, () => this.input(replica, { kind: 'flush' }));
    return true;
  }

  /** Requests a leadership confirmation from a replica. The invariant checks verify the result. */
  confirm(id: number): void {
    const token = this.#nextId++;
    this.checks.onConfirmRequested(token);
    this.input(this.replica(id), { kind: 'confirm', token });
  }

  /** Requests a voter change from the leader. Returns whether it was accepted. */
  changeVoters(id: number, change: VoterChange): boolean {
    const replica = this.replica(id);
    if (!replica.core || replica.core.checkVoterChange(change, this.nowMs) !== undefined) return false;
    this.input(replica, { kind: 'changeVoters', change, checkedMs: this.nowMs });
    return true;
  }

  /** Returns every voter set on any disk or in memory, since any of them may still take effect. */
  voterSets(): VoterSet[] {
    return [...this.replicas.values()].flatMap(({ core, durable }) => [
      ...(core ? [core.state.log.voterSet] : []),
      durable.snapshot.voterSet,
      ...durable.entries.flatMap(({ voterSet }) => voterSet ?? []),
    ]);
  }

  input(replica: SimReplica, input: Input): void {
    if (!replica.core) return;
    const effects = replica.core.step(input, this.nowMs);
    for (const effect of effects) this.#execute(replica, effect);
    this.#maybeSnapshot(replica);
    this.#armTick(replica);
    this.checks.afterStep(replica);
  }

  schedule(delayMs: number, run: () => void): void {
    const event = { atMs: this.nowMs + delayMs, id: this.#nextId++, run };
    let at = this.#events.length;
    while (at > 0 && isAfter(this.#events[at - 1], event)) at--;
    this.#events.splice(at, 0, event);
  }

  /** Runs for the given time, or until the condition holds. */
  run(forMs: number, until: () => boolean = () => false): boolean {
    const endMs = this.nowMs + forMs;
    for (;;) {
      if (until()) return true;
      const next = this.#events[0];
      if (!next || next.atMs > endMs) break;
      this.#events.shift();
      this.nowMs = Math.max(this.nowMs, next.atMs);
      next.run();
    }
    this.nowMs = endMs;
    return until();
  }

  // --- Model of the driver ---

  #execute(replica: SimReplica, effect: Effect): void {
    switch (effect.kind) {
      case 'persist':
        replica.diskQueue.push(effect);
        this.#sync(replica);
        break;
      case 'send':
        this.#ordered(replica, effect.afterSync, () => this.#send(replica, effect.to, effect.request));
        break;
      case 'reply':
        this.#ordered(replica, effect.afterSync, () => {
          replica.tokens.get(effect.token)?.(effect);
          replica.tokens.delete(effect.token);
        });
        break;
      case 'apply':
        for (const entry of effect.entries) {
          this.checks.onApplying(replica, entry.epoch);
          replica.applied = applyEntry(replica.applied, entry);
          this.checks.onApplied(replica, entry);
        }
        break;
      case 'restore':
        this.checks.onApplying(replica, effect.snapshot.epoch);
        replica.applied = decodeState(effect.bytes);
        this.checks.onRestored(replica);
        break;
      case 'leading':
        replica.leading = effect.epoch;
        break;
      case 'notLeading':
        replica.leading = undefined;
        break;
      case 'confirmed':
        this.checks.onConfirmed(replica, effect);
        break;
      case 'note':
        this.notes.push(
          `${this.nowMs.toFixed(1)} ${replica.key.id} ${effect.message} ${JSON.stringify(effect.fields)}`,
        );
        break;
      case 'lostEntries':
        this.notes.push(`${this.nowMs.toFixed(1)} ${effect.replicaId} lost metadata log entries`);
        break;
      case 'compacted':
        break;
    }
  }

  #ordered(replica: SimReplica, afterSync: boolean, run: () => void): void {
    if (!afterSync || replica.diskQueue.length === 0) run();
    else replica.diskQueue.push(run);
  }

  /** Models group commit: a flush covers everything queued when it starts. */
  #sync(replica: SimReplica): void {
    if (replica.isSyncing || replica.diskQueue.length === 0) return;
    replica.isSyncing = true;
    const { incarnation } = replica;
    const count = replica.diskQueue.length;
    this.schedule(replica.syncDelayMs + this.random() * 3, () => {
      if (replica.incarnation !== incarnation || !replica.core) return;
      const round = replica.diskQueue.splice(0, count);
      const writes = round.filter((item): item is PersistEffect => typeof item !== 'function');
      for (const item of writes) write(replica.durable, item);
      replica.isSyncing = false;
      const last = writes.at(-1);
      if (last) {
        const { epoch, index, generation } = last;
        // Delay the completion, so that the log may be truncated and rewritten before it arrives.
        this.schedule(this.random() * replica.syncDelayMs, () => {
          if (replica.incarnation === incarnation)
            this.input(replica, { kind: 'persisted', epoch, index, generation });
        });
      }
      for (const item of round) if (typeof item === 'function') item();
      this.#sync(replica);
    });
  }

  #send(sender: SimReplica, to: ReplicaKey, request: Request): void {
    const from = sender.key;
    const { incarnation } = sender;
    const fail = () => {
      if (sender.incarnation === incarnation) this.input(sender, { kind: 'failed', to, request });
    };
    if (this.intercept?.(from.id, to.id, request)) return;
    const filled = request.type === 'snapshot' ? this.#withChunk(sender, request) : request;
    if (!filled) {
      this.schedule(1, fail);
      return;
    }
    this.#transmit(from.id, to.id, fail, () => {
      const target = this.replicas.get(to.id);
      // A hello is addressed by node id only.
      const isAddressedToSelf = target && (request.type === 'hello' || keyOf(target.key) === keyOf(to));
      if (!target?.core || !isAddressedToSelf) {
        this.schedule(1, fail);
        return;
      }
      const token = this.#nextId++;
      target.tokens.set(token, ({ response }) => {
        this.checks.onReply(target, from, request, response);
        this.#transmit(to.id, from.id, fail, () => {
          if (sender.incarnation !== incarnation) return;
          this.input(sender, { kind: 'response', from: to, request, response });
        });
      });
      this.input(target, { kind: 'request', from, request: filled, token });
    });
  }

  #withChunk(sender: SimReplica, request: Request & { type: 'snapshot' }): Request | undefined {
    const bytes = sender.durable.snapshots.get(request.snapshot.index);
    return (
      bytes && { ...request, chunk: bytes.slice(request.position, request.position + request.lengthBytes) }
    );
  }

  #transmit(from: number, to: number, fail: () => void, deliver: () => void): void {
    if (this.cuts.has(`${from}>${to}`) || this.random() < this.lossRatio) {
      // Half of the lost requests fail with an error. The others get no response.
      if (this.random() < 0.5) this.schedule(50, fail);
      return;
    }
    const copies = this.random() < this.repeatRatio ? 2 : 1;
    for (let copy = 0; copy < copies; copy++)
      this.schedule(-Math.log(1 - this.random()) * this.delayMs, deliver);
  }

  #armTick(replica: SimReplica): void {
    const { core, incarnation } = replica;
    if (!core) return;
    const atMs = core.deadlineMs();
    if (atMs === Number.POSITIVE_INFINITY || replica.armedMs === atMs) return;
    replica.armedMs = atMs;
    this.schedule(Math.max(0, atMs - this.nowMs), () => {
      // Ignore a stale timer, whose node has restarted or whose deadline has changed.
      if (replica.incarnation !== incarnation || replica.core !== core || core.deadlineMs() !== atMs) return;
      replica.armedMs = undefined;
      this.input(replica, { kind: 'tick' });
    });
  }

  #maybeSnapshot(replica: SimReplica): void {
    const { core } = replica;
    if (!core || core.state.appliedIndex - core.state.snapshot.index < this.#snapshotEvery) return;
    // Like the real driver, postpone a new snapshot while the current one is being sent.
    if (!core.isSendingSnapshot(this.nowMs)) this.saveSnapshot(replica);
  }

  saveSnapshot(replica: SimReplica): void {
    const { core, incarnation, applied } = replica;
    const epoch = core?.state.log.epochAt(applied.index);
    if (!core || epoch === undefined || applied.index > core.state.log.syncedIndex) return;
    const bytes = encodeState(applied);
    const voterSet = core.state.log.voterSetAt(applied.index);
    const meta = { index: applied.index, epoch, sizeBytes: bytes.length, crc: crc32c(bytes), voterSet };
    this.schedule(this.random() * 20, () => {
      if (replica.incarnation !== incarnation || !replica.core) return;
      if (meta.index <= replica.durable.snapshot.index) return;
      keepSnapshot(replica.durable, meta, bytes);
      replica.durable.entries = replica.durable.entries.filter((entry) => entry.index > meta.index);
      this.input(replica, { kind: 'snapshotSaved', snapshot: meta });
    });
  }
}

function isAfter(a: SimEvent | undefined, b: SimEvent): boolean {
  return a !== undefined && (a.atMs > b.atMs || (a.atMs === b.atMs && a.id > b.id));
}
