import { SimWorld } from '../../../../../chaos/sim/world.ts';
import {
  RaftNode,
  type RaftNodeLimits,
  type StateMachine,
} from '../../../../../src/core/cluster/raft/raft-node.ts';
import type { Disk } from '../../../../../src/core/platform/ports.ts';
import type { AnyApi } from '../../../../../src/core/protocol/api.ts';
import { uuidFrom } from '../../../../../src/core/protocol/bytes/uuid.ts';
import { PROTOCOL_VERSION } from '../../../../../src/core/protocol/protocol-version.ts';

/** A state machine that stores each applied entry as a line of text. */
class TextLog implements StateMachine {
  lines: string[] = [];
  index = 0;
  leading: number | undefined;
  onLeader(epoch: number): void {
    this.leading = epoch;
  }
  featureLevel(): number {
    return PROTOCOL_VERSION;
  }
  check(): void {}
  onNotLeader(): void {
    this.leading = undefined;
  }
  apply(entries: Parameters<StateMachine['apply']>[0]): void {
    for (const { index, payload } of entries) {
      if (index !== this.index + 1) throw new Error(`applied ${index} after ${this.index}`);
      this.index = index;
      if (payload.length > 0) this.lines.push(new TextDecoder().decode(payload));
    }
  }
  snapshot(): Iterable<Uint8Array> {
    return [new TextEncoder().encode(JSON.stringify(this.lines))];
  }
  restore(index: number, bytes: Uint8Array): void {
    this.index = index;
    this.lines = JSON.parse(new TextDecoder().decode(bytes));
  }
}

interface Running {
  readonly raft: RaftNode;
  readonly log: TextLog;
  readonly started: Promise<void>;
  startError: unknown;
}

/** Runs real `RaftNode`s on simulated machines. Requests are delivered as delayed method calls. */
export class NodeCluster {
  readonly world: SimWorld;
  readonly running = new Map<number, Running>();
  readonly voters: readonly number[];
  /** The directed links (`from>to`) that drop all messages. */
  readonly cuts = new Set<string>();
  /** Notifies the other nodes immediately when a process dies, as a refused connection would. */
  hints = true;
  readonly #directoryIds = new Map<number, string>();
  readonly #limits: Partial<RaftNodeLimits>;

  constructor(options: { seed: number; voters: number; limits?: Partial<RaftNodeLimits> }) {
    this.world = new SimWorld({ seed: options.seed });
    this.voters = Array.from({ length: options.voters }, (_, at) => at + 1);
    this.#limits = options.limits ?? {};
  }

  machine(id: number) {
    return this.world.node(`n${id}`);
  }

  /** Starts a node. `options` overrides its default configuration. */
  start(id: number, options: { clusterId?: string; bootstrapAlone?: boolean } = {}): Running {
    const machine = this.machine(id);
    const platform = machine.running ? machine.platform : machine.restart();
    const directoryId = this.#directoryIds.get(id) ?? uuidFrom(platform.random.bytes(16));
    this.#directoryIds.set(id, directoryId);
    const log = new TextLog();
    const raft = new RaftNode({
      nodeId: id,
      directoryId,
      voters: this.voters.map((voter) => ({ id: voter })),
      platform,
      dir: `data/${id}/raft`,
      stateMachine: log,
      limits: this.#limits,
      send: (toId, api, body) => this.#send(id, toId, api, body),
      ...options,
    });
    const running: Running = {
      raft,
      log,
      started: this.#mount(platform.disk, `data/${id}`).then(() => raft.start()),
      startError: undefined,
    };
    running.started.catch((error: unknown) => {
      running.startError = error;
    });
    this.running.set(id, running);
    return running;
  }

  startAll(): void {
    for (const id of this.voters) if (!this.running.has(id)) this.start(id);
  }

  kill(id: number, kind: 'process' | 'power' = 'process'): void {
    if (!this.running.delete(id)) return;
    if (kind === 'process') this.machine(id).processCrash();
    else this.machine(id).powerLoss();
    if (!this.hints || kind === 'power') return;
    this.world.schedule(1, `n${id} refuses connections`, () => {
      for (const { raft } of this.running.values()) raft.peerUnreachable(id);
    });
  }

  wipe(id: number): void {
    this.kill(id, 'power');
    this.machine(id).disk.wipe();
    this.#directoryIds.delete(id);
  }

  get(id: number): Running {
    const running = this.running.get(id);
    if (!running) throw new Error(`node ${id} is down`);
    return running;
  }

  leader(): Running | undefined {
    const leading = [...this.running.values()].filter(({ raft }) => raft.canPropose);
    return leading.sort((a, b) => b.raft.epoch - a.raft.epoch)[0];
  }

  async untilLeader(timeoutMs = 10_000): Promise<Running> {
    await this.world.runUntil(() => this.leader() !== undefined, timeoutMs);
    const leader = this.leader();
    if (!leader) throw new Error(`no leader: ${this.lastLog()}`);
    return leader;
  }

  /**
   * Proposes entries continuously and checks after every event that all nodes apply the same sequence.
   * Returns a live list of the applied entries.
   */
  keepWriting(): readonly string[] {
    const applied: string[] = [];
    this.world.onAfterEvent.push(() => {
      for (const { log } of this.running.values()) {
        for (let at = applied.length; at < log.lines.length; at++) applied.push(log.lines[at] ?? '');
        const last = log.lines.length - 1;
        if (log.lines[last] !== applied[last] && last >= 0) throw new Error(`logs differ at ${last}`);
      }
    });
    let proposed = 0;
    const propose = () => {
      this.leader()?.raft.propose(new TextEncoder().encode(`${proposed++}`));
      this.world.schedule(20, 'propose', propose);
    };
    propose();
    return applied;
  }

  lastLog(): string {
    const lines = this.world.log.slice(-40);
    return lines
      .map((line) => `${line.atMs.toFixed(1)} ${line.node} ${line.message} ${JSON.stringify(line.fields)}`)
      .join('\n');
  }

  /** The data directory is created by the operator before the node starts. */
  async #mount(disk: Disk, path: string): Promise<void> {
    await disk.mkdir(path);
    await disk.syncDir('');
    await disk.syncDir('data');
  }

  #send(from: number, to: number, api: AnyApi, body: unknown): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const target = this.running.get(to);
      if (!target) {
        this.world.schedule(1, `refuse ${from}>${to}`, () => reject(new Error('refused')));
        return;
      }
      if (this.cuts.has(`${from}>${to}`)) {
        this.world.schedule(1000, `timeout ${from}>${to}`, () => reject(new Error('timeout')));
        return;
      }
      const delay = () => 0.2 + this.world.random.float() * 2;
      this.world.schedule(delay(), `${api.name} ${from}>${to}`, () => {
        if (this.running.get(to) !== target) return reject(new Error('reset'));
        target.raft.handle(api, body).then(
          (response) => {
            if (this.cuts.has(`${to}>${from}`)) {
              this.world.schedule(1000, `timeout ${from}<${to}`, () => reject(new Error('timeout')));
              return;
            }
            this.world.schedule(delay(), `${api.name} ${from}<${to}`, () => resolve(response));
          },
          (error: unknown) => reject(error),
        );
      });
    });
  }
}
