import type {
  CloseReason,
  Connection,
  ConnectionHandlers,
  HttpRequest,
  HttpResponse,
  Listener,
  ListenOptions,
  Network,
} from '../../src/core/platform/ports.ts';
import { nodeIn } from '../../src/core/platform/text/address.ts';
import { Disturbances } from './disturbances.ts';
import type { Incarnation, Machine } from './event.ts';
import { Firewall } from './firewall.ts';
import { type LinkConditions, Links, type Nodes, pairOf, pairsOf } from './links.ts';
import { afterLookup, NameServer, type ResolverPorts } from './names.ts';
import { type PipeNetwork, SimPipe } from './pipe.ts';
import type { SimSide } from './pipe-end.ts';
import type { Prng } from './prng.ts';
import type { Timeline } from './timeline.ts';

interface SimHttpRequest extends Pick<HttpRequest, 'url'>, Partial<Pick<HttpRequest, 'method' | 'headers'>> {
  readonly body?: Uint8Array;
}

interface SimListener {
  readonly owner: Incarnation;
  readonly options: ListenOptions;
  readonly pipes: Set<SimPipe>;
}

/** The simulated network: listeners, connections and network faults. */
export class SimNetwork implements PipeNetwork {
  readonly conditions: LinkConditions = {
    latencyMs: 0.2,
    jitterMs: 0.3,
    bytesPerMs: 1_000_000,
    lossRate: 0,
    reorderRate: 0,
    duplicateRate: 0,
    corruptRate: 0,
    resetRate: 0,
    halfOpenTimeoutMs: 6000,
    windowBytes: 256 * 1024,
  };
  readonly links = new Links();
  readonly firewall = new Firewall(
    () => {
      for (const pipe of this.#pipes) pipe.expectKeepalive();
    },
    () => {
      for (const pipe of this.#pipes) pipe.cutsChanged();
    },
  );
  readonly names = new NameServer();
  readonly nodes: ReadonlyMap<string, Machine>;
  readonly #disturbances = new Disturbances(this.conditions);
  readonly #timeline: Timeline;
  readonly #random: Prng;
  readonly #hosts = new Map<string, string>();
  readonly #listeners = new Map<string, SimListener>();
  readonly #pipes = new Set<SimPipe>();
  /** The blocked directions, as `from>to`. */
  readonly #cuts = new Set<string>();
  #nextPort = 40_000;
  #nextPipeId = 1;

  /** @param nodes The machines by name. More may be added later. */
  constructor(timeline: Timeline, nodes: ReadonlyMap<string, Machine>) {
    this.#timeline = timeline;
    this.nodes = nodes;
    this.#random = timeline.networkRandom;
  }

  /** Changes the conditions of all links until the returned function is called. Changes may overlap. */
  disturb(change: Partial<LinkConditions>): () => void {
    return this.#disturbances.begin(change);
  }

  /** Adds a host name alias for a node. */
  registerHost(host: string, nodeName: string): void {
    this.#hosts.set(host, nodeName);
  }

  /** Partitions two sets of nodes until `heal` is called. Their connections become half-open. */
  cut(left: Nodes, right: Nodes): void {
    this.cutOneWay(left, right);
    this.cutOneWay(right, left);
  }

  /** Blocks traffic from the first set of nodes to the second. */
  cutOneWay(from: Nodes, to: Nodes): void {
    for (const pair of pairsOf(from, to)) this.#cuts.add(pair);
    this.#timeline.trace.add(`cut ${from} > ${to}`);
    for (const pipe of this.#pipes) pipe.cutsChanged();
  }

  /** Heals the partition between two sets, or all partitions. Connections that have not timed out resume. */
  heal(left?: Nodes, right?: Nodes): void {
    if (left === undefined || right === undefined) this.#cuts.clear();
    else for (const pair of [...pairsOf(left, right), ...pairsOf(right, left)]) this.#cuts.delete(pair);
    this.#timeline.trace.add(`heal ${left} ${right}`);
    for (const pipe of this.#pipes) pipe.cutsChanged();
  }

  isCut(from: string, to: string): boolean {
    return this.#cuts.size > 0 && this.#cuts.has(pairOf(from, to));
  }

  /** Stops receivers in these directions from reading, until the returned function is called. */
  stall(from: Nodes, to: Nodes): () => void {
    const end = this.links.stall(from, to);
    return () => {
      end();
      for (const pipe of this.#pipes) pipe.cutsChanged();
    };
  }

  /**
   * Silently drops one end of every connection between two nodes. Data from the other end is lost until that
   * end times out. Returns the number of affected connections.
   */
  forgetOneSide(forgets: string, other: string): number {
    const pipes = [...this.#pipes].filter((pipe) => pipe.connects(forgets, other));
    return pipes.filter((pipe) => pipe.forgetSide(forgets)).length;
  }

  /**
   * Holds back the messages on the caller's current connections until `arrive` is called. `giveUp` closes
   * those connections on the caller's side, so that it retries on new ones first.
   */
  strand(caller: string, called: string): { giveUp(): void; arrive(): void } {
    const pipes = [...this.#pipes].filter((pipe) => pipe.wasOpenedBy(caller, called));
    for (const pipe of pipes) pipe.isStranded = true;
    return {
      giveUp: () => {
        for (const pipe of pipes) if (pipe.isStranded) pipe.close('a', 'nothing passes');
      },
      arrive: () => {
        for (const pipe of pipes) {
          pipe.isStranded = false;
          pipe.cutsChanged();
        }
      },
    };
  }

  /** Resets every connection between two nodes. */
  resetConnections(left: string, right: string): void {
    for (const pipe of [...this.#pipes]) {
      if (pipe.connects(left, right)) pipe.reset('injected reset');
    }
  }

  /** Calls a node's HTTP handler directly, bypassing network faults. */
  async http(node: string, port: number, request: SimHttpRequest): Promise<HttpResponse> {
    const onHttp = this.#listeners.get(`${node}:${port}`)?.options.onHttp;
    if (!onHttp) throw new Error(`no HTTP listener at ${node}:${port}`);
    const { method = 'GET', url, headers = {}, body = new Uint8Array(0) } = request;
    return onHttp({
      method,
      url,
      headers,
      remote: 'client:1',
      isEncrypted: false,
      readBody: async (bytesMax) => (body.length > bytesMax ? 413 : body),
    });
  }

  get openConnections(): number {
    return this.#pipes.size;
  }

  portFor(owner: Incarnation, ports: ResolverPorts): Network {
    const resolver = this.names.resolverFor(ports);
    return {
      listen: (options) => this.#listen(owner, options),
      expire: (url) => resolver.expire(parseUrl(url).host),
      connect: (url, options, handlers) =>
        afterLookup(ports, resolver, { ...parseUrl(url), url }, handlers, (address) =>
          this.#connect(owner, url, this.names.machineAt(address), options, handlers),
        ),
    };
  }

  /** Called when a node's process exits. After a power loss, its peers get no reset. */
  nodeStopped(node: Machine, kind: 'process' | 'power'): void {
    for (const [key, listener] of this.#listeners) {
      if (listener.owner.node === node) this.#listeners.delete(key);
    }
    for (const pipe of [...this.#pipes]) {
      if (pipe.touches(node.name)) pipe.sideDied(node.name, kind);
    }
  }

  /** Called when a machine restarts. Resets its old connections. */
  nodeStarted(node: Machine): void {
    for (const pipe of [...this.#pipes]) {
      if (pipe.touches(node.name)) pipe.sideDied(node.name, 'process');
    }
  }

  /** Called when a node is paused or resumed. */
  nodePaused(node: Machine): void {
    for (const pipe of this.#pipes) if (pipe.touches(node.name)) pipe.cutsChanged();
  }

  forget(pipe: SimPipe): void {
    this.#pipes.delete(pipe);
  }

  async #listen(owner: Incarnation, options: ListenOptions): Promise<Listener> {
    const port = options.port === 0 ? this.#nextPort++ : options.port;
    const key = `${owner.node.name}:${port}`;
    if (this.#listeners.has(key)) throw new Error(`listen EADDRINUSE: address already in use ${key}`);
    const listener: SimListener = { owner, options, pipes: new Set() };
    if (owner.alive) this.#listeners.set(key, listener);
    return {
      port,
      close: async () => {
        if (this.#listeners.get(key) === listener) this.#listeners.delete(key);
        for (const pipe of listener.pipes) pipe.close('b', 'the server is closing');
      },
    };
  }

  #connect(
    owner: Incarnation,
    url: string,
    host: string,
    options: { readonly messageBytesMax: number; readonly connectTimeoutMs: number },
    handlers: ConnectionHandlers,
  ): Connection {
    const { port } = parseUrl(url);
    const target = this.#resolve(owner, host);
    const caller: SimSide = { owner, handlers, messageBytesMax: options.messageBytesMax };
    const pipe = new SimPipe({
      id: this.#nextPipeId++,
      timeline: this.#timeline,
      network: this,
      random: this.#random,
      caller,
      remote: url,
      targetName: target?.name ?? host,
      mayRepeat: [...this.#listeners.values()].some((listener) => listener.owner === owner),
    });
    this.#pipes.add(pipe);
    pipe.expireConnect(options.connectTimeoutMs);
    pipe.handshake(() => this.#accept(pipe, owner.node.name, target, port, nodeIn(url)));
    return pipe.connection('a');
  }

  /**
   * Handles a connection attempt. Returns the accepting side, a refusal, or undefined if the target is
   * powered off.
   */
  #accept(
    pipe: SimPipe,
    from: string,
    target: Machine | undefined,
    port: number,
    askedNodeId: number | undefined,
  ): { side: SimSide } | { refusal: CloseReason } | undefined {
    if (target === undefined) return { refusal: { code: 'unreachable', message: 'unknown host' } };
    if (!target.powered) return undefined;
    const listener = this.#listeners.get(`${target.name}:${port}`);
    if (listener === undefined) return { refusal: { code: 'refused', message: 'nothing listens' } };
    for (const known of listener.pipes) if (known.closed) listener.pipes.delete(known);
    const { options, owner } = listener;
    if (listener.pipes.size >= options.connectionsMax) {
      return { refusal: { code: 'closed', message: 'the server has too many connections' } };
    }
    listener.pipes.add(pipe);
    const side: SimSide = { owner, handlers: undefined, messageBytesMax: options.messageBytesMax };
    const accept = () => {
      const connection = pipe.connection('b', `${from}:${pipe.id}`);
      return options.onConnection(Object.assign(connection, { askedNodeId }));
    };
    return { side: { ...side, accept } };
  }

  #resolve(owner: Incarnation, host: string): Machine | undefined {
    if (host === 'localhost' || host === '127.0.0.1') return owner.node;
    return this.nodes.get(this.#hosts.get(host) ?? host);
  }
}

function parseUrl(url: string): { host: string; port: number } {
  const match = /^wss?:\/\/([^:/]+):(\d+)/.exec(url);
  if (match?.[1] === undefined) throw new Error(`not a ws://host:port address: ${url}`);
  return { host: match[1], port: Number(match[2]) };
}
