import { RaftCore } from '../../../../../../src/core/cluster/raft/core.ts';
import type {
  Effect,
  Input,
  LogTrust,
  PersistEffect,
  RaftLimits,
  ReplicaKey,
  Request,
  VoterChange,
} from '../../../../../../src/core/cluster/raft/types.ts';
import { DEFAULT_RAFT_LIMITS, keyOf } from '../../../../../../src/core/cluster/raft/types.ts';
import { crc32c } from '../../../../../../src/core/protocol/bytes/crc32c.ts';
import { blank, keepSnapshot, type SimDurable, write } from '../durable.ts';
import { type Message, Network } from './network.ts';
import { changesOf, entriesOf, look, requestText, responseText, statusOf, votersOf } from './words.ts';

/** Guards against endless loops. A node changes its role in far fewer ticks. */
const TICKS_MAX = 1000;

interface Node {
  key: ReplicaKey;
  core: RaftCore | undefined;
  /** Each node has its own clock, so that a scenario can fire a timer on one node only. */
  nowMs: number;
  durable: SimDurable;
  copy?: SimDurable;
  /** Pending writes, and the messages that must wait for earlier writes. */
  disk: (PersistEffect | (() => void))[];
  isDiskHeld: boolean;
  /** The state machine: the payloads that were applied. */
  applied: string[];
}

/** One line of the trace. Consecutive identical events on several nodes are combined, as in `2,3 commits 4`. */
interface Line {
  readonly sender?: number;
  readonly ids: number[];
  readonly text: string;
}

/**
 * A cluster of Raft cores under a scenario's control. The scenario decides which timer fires, which message
 * arrives and which write completes. The resulting events form the trace of each step.
 */
export class ScenarioWorld {
  readonly network = new Network();
  readonly #nodes = new Map<number, Node>();
  readonly #limits: RaftLimits;
  readonly #inputs: { readonly node: Node; readonly input: Input }[] = [];
  #trace: Line[] = [];
  #tracesMessages = true;
  #responses = new Map<number, (effect: Effect & { kind: 'reply' }) => void>();
  #nextToken = 1;

  constructor(voters: number, limits: Partial<RaftLimits>) {
    this.#limits = { ...DEFAULT_RAFT_LIMITS, trailingEntries: 0, ...limits };
    const ids = Array.from({ length: voters }, (_, at) => at + 1);
    for (const id of ids) this.#add(id, ids.map(original));
  }

  /** Returns the trace lines recorded since the last call. */
  takeTrace(): string[] {
    const lines = this.#trace.map(({ sender, ids, text }) =>
      sender === undefined ? `${ids} ${text}` : `${sender}->${ids} ${text}`,
    );
    this.#trace = [];
    return lines;
  }

  // --- Nodes and their disks -------------------------------------------------------------------------------

  #add(id: number, voters: readonly ReplicaKey[]): void {
    const key = original(id);
    const durable = blank(voters);
    const node: Node = { key, core: undefined, nowMs: 0, durable, disk: [], isDiskHeld: false, applied: [] };
    this.#nodes.set(id, node);
    this.#start(node);
  }

  addObserver(id: number): void {
    if (this.#nodes.has(id)) throw new Error(`there is a node ${id} already`);
    this.#add(
      id,
      [...this.#nodes.values()].flatMap(({ core, key }) => (core?.state.isVoter ? [key] : [])),
    );
    this.#addTrace(id, statusOf(this.#up(id).core.state));
  }

  #start(node: Node, trust: LogTrust = 'confirmed'): void {
    const { hardState, snapshot, entries, snapshots } = node.durable;
    node.applied = decode(snapshots.get(snapshot.index));
    const start = {
      self: node.key,
      hardState,
      snapshot,
      entries,
      limits: this.#limits,
      trust,
      // A process on a restored disk needs a nonce of its own.
      randomSeed: node.key.id + (node.copy ? 100 : 0),
    };
    node.core = new RaftCore(start, node.nowMs);
  }

  crash(id: number): void {
    const node: Node = this.#up(id);
    const lost = node.disk.filter((item) => typeof item !== 'function').length;
    node.core = undefined;
    node.disk = [];
    node.isDiskHeld = false;
    this.#addTrace(
      id,
      lost > 0 ? `is down, and loses ${lost} unsynced write${lost > 1 ? 's' : ''}` : 'is down',
    );
  }

  copyDisk(id: number): void {
    const node = this.#node(id);
    node.copy = structuredClone(node.durable);
  }

  rollBack(id: number): void {
    const node = this.#node(id);
    if (node.core || !node.copy) throw new Error(`node ${id} must be down, and have a copy of its disk`);
    node.durable = structuredClone(node.copy);
    this.restart(id, 'unconfirmed');
  }

  restart(id: number, trust?: LogTrust): void {
    const node = this.#node(id);
    if (node.core) throw new Error(`node ${id} is up`);
    this.#start(node, trust);
    this.show(id);
  }

  wipe(id: number): void {
    const node = this.#node(id);
    if (node.core) throw new Error(`node ${id} is up: crash it first`);
    const peer = [...this.#nodes.values()].find(({ core }) => core);
    if (!peer?.core) throw new Error('no other node is up');
    node.durable = blank(peer.core.state.voters);
    node.key = { id, directoryId: `${node.key.directoryId}'` };
    this.#addTrace(id, `has a blank disk: it is ${node.key.directoryId} now`);
  }

  holdDisk(id: number): void {
    this.#up(id).isDiskHeld = true;
  }

  /** Makes the oldest write durable. */
  sync(id: number): void {
    const node = this.#up(id);
    if (node.disk.length === 0) throw new Error(`node ${id} has no write to sync`);
    const { log } = node.core.state;
    this.#syncOne(node);
    this.#addTrace(id, `has its log on disk up to ${log.syncedIndex}`);
  }

  #syncOne(node: Node): void {
    const effect = node.disk.shift();
    if (!effect || typeof effect === 'function') throw new Error('unreachable: a write is at the head');
    write(node.durable, effect);
    while (typeof node.disk[0] === 'function') (node.disk.shift() as () => void)();
    const { epoch, index, generation } = effect;
    this.#input(node, { kind: 'persisted', epoch, index, generation });
  }

  snapshot(id: number): void {
    const node = this.#up(id);
    const { appliedIndex: index, log } = node.core.state;
    const epoch = log.epochAt(index);
    if (epoch === undefined || index <= node.durable.snapshot.index)
      throw new Error(`node ${id} has nothing new`);
    const bytes = new TextEncoder().encode(JSON.stringify(node.applied));
    const meta = {
      index,
      epoch,
      sizeBytes: bytes.length,
      crc: crc32c(bytes),
      voterSet: log.voterSetAt(index),
    };
    keepSnapshot(node.durable, meta, bytes);
    node.durable.entries = node.durable.entries.filter((entry) => entry.index > index);
    this.#input(node, { kind: 'snapshotSaved', snapshot: meta });
  }

  // --- Time ------------------------------------------------------------------------------------------------

  /** Fires this node's next timer without advancing the other nodes' clocks. */
  tick(id: number): void {
    const node = this.#up(id);
    const deadlineMs = node.core.deadlineMs();
    if (deadlineMs === Number.POSITIVE_INFINITY) throw new Error(`node ${id} waits for no timer`);
    node.nowMs = Math.max(node.nowMs, deadlineMs);
    this.#input(node, { kind: 'tick' });
  }

  tickUntil(id: number, role: string): void {
    if (this.#up(id).core.state.role === role) throw new Error(`node ${id} is a ${role} already`);
    for (let round = 0; round < TICKS_MAX; round++) {
      this.tick(id);
      if (this.#up(id).core.state.role === role) return;
    }
    throw new Error(`node ${id} never becomes ${role}: it is ${statusOf(this.#up(id).core.state)}`);
  }

  /** Lets an election timeout pass on all non-leaders, and makes this node start the first pre-vote. */
  campaign(id: number): void {
    for (const node of this.#nodes.values())
      if (node.core?.state.role !== 'leader') node.nowMs += this.#limits.electionTimeoutMsMax;
    this.tick(id);
  }

  /** Advances all clocks together and delivers every message immediately. */
  wait(forMs: number): void {
    let leftMs = forMs;
    const untilDue = ({ core, nowMs }: Node) =>
      Math.max(0, (core?.deadlineMs() ?? Number.POSITIVE_INFINITY) - nowMs);
    this.#quietly(() => {
      for (;;) {
        this.network.deliverAll();
        const [next] = [...this.#nodes.values()].sort((a, b) => untilDue(a) - untilDue(b));
        const passedMs = Math.min(leftMs, next ? untilDue(next) : leftMs);
        for (const node of this.#nodes.values()) node.nowMs += passedMs;
        leftMs -= passedMs;
        if (!next || leftMs <= 0) return;
        this.tick(next.key.id);
      }
    });
  }

  /** Elects a node and delivers all resulting messages. */
  elect(id: number): void {
    this.#quietly(() => {
      this.campaign(id);
      this.network.deliverAll();
    });
    if (this.#up(id).core.state.role !== 'leader') throw new Error(`node ${id} was not elected`);
  }

  /** Delivers messages until none is left. Only state changes are traced. */
  stabilize(): void {
    if (this.network.isQuiet) throw new Error('no message is in flight');
    this.#quietly(() => this.network.deliverAll());
  }

  /** Delivers messages until a node has the given role. Messages that it sends in that role stay in flight. */
  stabilizeUntil(id: number, role: string): void {
    const isThere = () => this.#up(id).core.state.role === role;
    if (isThere()) throw new Error(`node ${id} is a ${role} already`);
    this.#quietly(() => this.network.deliverAll(isThere));
    if (!isThere())
      throw new Error(`node ${id} never becomes ${role}: it is ${statusOf(this.#up(id).core.state)}`);
  }

  #quietly(run: () => void): void {
    this.#tracesMessages = false;
    run();
    this.#tracesMessages = true;
  }

  // --- Client and operator requests ---

  propose(id: number, payload: string): void {
    const node = this.#up(id);
    if (!node.core.canPropose) {
      this.#addTrace(id, 'takes no proposals');
      return;
    }
    this.#input(node, { kind: 'propose', payload: new TextEncoder().encode(payload) });
    this.#input(node, { kind: 'flush' });
  }

  changeVoters(id: number, change: VoterChange): void {
    const node = this.#up(id);
    const rejection = node.core.checkVoterChange(change, node.nowMs);
    if (rejection) this.#addTrace(id, `rejects: ${rejection}`);
    else this.#input(node, { kind: 'changeVoters', change, checkedMs: node.nowMs });
  }

  submit(id: number, input: Input): void {
    this.#input(this.#up(id), input);
  }

  show(...ids: number[]): void {
    for (const id of ids.length > 0 ? ids : this.#nodes.keys()) {
      const { core, applied } = this.#node(id);
      if (!core) {
        this.#addTrace(id, 'is down');
        continue;
      }
      const { log, commitIndex } = core.state;
      const entries = entriesOf(core.state).map(({ index, epoch }) => `${index}@${epoch}`);
      const base = log.baseIndex > 0 ? [`snapshot ${log.baseIndex}@${log.epochAt(log.baseIndex)}`] : [];
      const text = [...base, ...entries].join(' ') || 'empty';
      const state = applied.length > 0 ? `, applied ${applied.join(' ')}` : '';
      const voters = votersOf(log.voterSet);
      this.#addTrace(id, `${statusOf(core.state)}, ${voters}, log ${text}, commit ${commitIndex}${state}`);
    }
  }

  // --- Model of the driver ---

  /**
   * Inputs are queued, because a message can fail synchronously while the step that sent it is still
   * executing.
   */
  #input(node: Node, input: Input): void {
    this.#inputs.push({ node, input });
    if (this.#inputs.length > 1) return;
    for (let next = this.#inputs[0]; next; next = this.#inputs[0]) {
      this.#step(next.node, next.input);
      this.#inputs.shift();
    }
  }

  #step(node: Node, input: Input): void {
    const { core } = node;
    if (!core) return;
    const before = look(core.state);
    let effects: Effect[];
    try {
      effects = core.step(input, node.nowMs);
    } catch (error) {
      node.core = undefined;
      this.#addTrace(node.key.id, `stops: ${(error as Error).message.split('. ')[0]}`);
      return;
    }
    const changes = changesOf(before, core.state, effects);
    if (changes.length > 0) this.#addTrace(node.key.id, changes.join('; '));
    for (const effect of effects) this.#execute(node, effect);
    while (!node.isDiskHeld && node.disk.length > 0) this.#syncOne(node);
  }

  #execute(node: Node, effect: Effect): void {
    const ordered = (afterSync: boolean, run: () => void) => {
      if (afterSync && node.disk.length > 0) node.disk.push(run);
      else run();
    };
    if (effect.kind === 'persist') node.disk.push(effect);
    else if (effect.kind === 'send')
      ordered(effect.afterSync, () => this.#send(node, effect.to, effect.request));
    else if (effect.kind === 'reply')
      ordered(effect.afterSync, () => this.#responses.get(effect.token)?.(effect));
    else if (effect.kind === 'restore') node.applied = decode(effect.bytes);
    else if (effect.kind === 'apply')
      for (const { payload } of effect.entries)
        if (payload.length > 0) node.applied.push(new TextDecoder().decode(payload));
  }

  #send(sender: Node, to: ReplicaKey, request: Request): void {
    const { core, key: from } = sender;
    if (!core) return;
    const input = (result: Input) => {
      if (sender.core === core) this.#input(sender, result);
    };
    const fail = () => input({ kind: 'failed', to, request });
    const arrive = () => {
      const target = this.#nodes.get(to.id);
      // A hello is addressed by node id only.
      const isAddressedToSelf = target && (request.type === 'hello' || keyOf(target.key) === keyOf(to));
      if (!target?.core || !isAddressedToSelf) {
        fail();
        return;
      }
      const token = this.#nextToken++;
      this.#responses.set(token, ({ response }) => {
        const deliver = () => input({ kind: 'response', from: target.key, request, response });
        this.#post({ from: to.id, to: from.id, arrive: deliver, fail }, responseText(request, response));
      });
      this.#input(target, { kind: 'request', from, request: withChunk(sender, request), token });
    };
    this.#post({ from: from.id, to: to.id, arrive, fail }, requestText(request, core.state));
  }

  #post(message: Message, text: string): void {
    if (this.network.post(message) && this.#tracesMessages) this.#addTrace(message.to, text, message.from);
  }

  /** Adds an event on node `id` to the trace. If `sender` is given, the event is a message to that node. */
  #addTrace(id: number, text: string, sender?: number): void {
    const last = this.#trace.at(-1);
    if (last?.text === text && last.sender === sender && !last.ids.includes(id)) last.ids.push(id);
    else this.#trace.push({ ...(sender === undefined ? {} : { sender }), ids: [id], text });
  }

  #node(id: number): Node {
    const node = this.#nodes.get(id);
    if (!node) throw new Error(`there is no node ${id}`);
    return node;
  }

  #up(id: number): Node & { core: RaftCore } {
    const node = this.#node(id);
    if (!node.core) throw new Error(`node ${id} is down`);
    return node as Node & { core: RaftCore };
  }
}

const original = (id: number): ReplicaKey => ({ id, directoryId: `${id}` });

const decode = (bytes: Uint8Array | undefined): string[] =>
  JSON.parse(new TextDecoder().decode(bytes) || '[]');

function withChunk(sender: Node, request: Request): Request {
  if (request.type !== 'snapshot') return request;
  const bytes = sender.durable.snapshots.get(request.snapshot.index);
  if (!bytes) throw new Error(`node ${sender.key.id} has no snapshot ${request.snapshot.index}`);
  return { ...request, chunk: bytes.slice(request.position, request.position + request.lengthBytes) };
}
