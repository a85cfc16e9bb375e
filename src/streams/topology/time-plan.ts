/** Derives from a topology which inputs need watermarks, which share their time, and which wait for tables. */

import type { Node, Port, Source } from './node.ts';
import type { Route } from './route.ts';
import type { Peer } from './time.ts';

/** The result of a table join has the time of its stream. */
const timeInputsOf = ({ operator, inputs }: Node): readonly Port[] =>
  operator.time?.kind === 'lookup' ? inputs.slice(0, 1) : inputs;

/** The sets of inputs whose lowest time an operator reads. */
function clockInputsOf({ operator: { time }, inputs }: Node): (readonly Port[])[] {
  if (time?.kind === 'clock') return [inputs];
  return time?.kind === 'lookup' && time.isAsOf ? inputs.map((port) => [port]) : [];
}

/** Returns the operators of a task that delay records on their way to the output of a node. */
function buffersBefore(node: Node): Node[] {
  const upstream = new Set([node]);
  for (const each of upstream) for (const port of timeInputsOf(each)) upstream.add(port.node);
  return [...upstream].filter(({ operator }) => operator.time?.kind === 'buffer');
}

export class TimePlan {
  /** True if any task sends watermarks to another. */
  readonly hasWatermarks: boolean;
  /** True if times and watermarks cross the topics of the application. */
  readonly views: boolean;
  readonly #sources: readonly Node[];
  readonly #writers = new Map<string, Node>();
  /** The source nodes in the same task that feed each node. */
  readonly #local = new Map<Node, readonly Node[]>();
  /** The source nodes in other tasks that feed each source of a repartition topic. */
  readonly #remote = new Map<Node, readonly Node[]>();
  readonly #peers = new Map<Node, Map<Node, boolean>>();
  readonly #waiting = new Map<Node, string[]>();
  /** The sources whose time matters only to an output topic. */
  readonly #passive = new Set<Node>();
  readonly #promised = new Set<string>();

  /** @param nodes Each node comes after its inputs, and each repartition topic is written before it is read. */
  constructor(nodes: readonly Node[], views = false) {
    this.views = views;
    this.#sources = nodes.filter((node) => node.source);
    for (const node of nodes) {
      if (node.sink?.internal) this.#writers.set(node.sink.topic, node);
      this.#local.set(node, node.source ? [node] : this.#localOf(timeInputsOf(node)));
      const writer = node.source?.internal && this.#writers.get(node.source.topic);
      if (writer) this.#remote.set(node, [...this.#remoteOf(writer.inputs), ...this.#localOf(writer.inputs)]);
      for (const ports of clockInputsOf(node)) this.#join(ports);
    }
    if (views) this.#planOutputs(nodes.filter(({ sink }) => sink && !sink.internal));
    this.hasWatermarks = [...this.#peers.keys()].some((node) => node.source?.internal);
    this.#planWaits(nodes.filter(({ operator }) => operator.time?.kind === 'lookup'));
  }

  /** True if the time of a source node matters to any operator. */
  isTimed(source: Node): boolean {
    return this.#peers.has(source);
  }

  carriesWatermarks(topic: string): boolean {
    return this.#sources.some((node) => topicOf(node) === topic && this.isTimed(node));
  }

  /** True if the application publishes the watermark of an output topic. */
  isPromised(topic: string): boolean {
    return this.#promised.has(topic);
  }

  /** True if any source that feeds a port takes its time from the values. */
  extractsTime(port: Port): boolean {
    return this.#feedersOf([port]).some(({ source }) => source?.extractsTime);
  }

  peersOf(source: Node): Peer[] {
    return [...(this.#peers.get(source) ?? [])].map(([peer, isRemote]) => ({
      topic: topicOf(peer),
      reader: this.#sources.filter((other) => topicOf(other) === topicOf(peer)).indexOf(peer),
      isRemote,
      leadsQuiet: isRemote || this.views,
      // The watermark of the application's own output may depend on the source that would pause for it.
      limitsLead: !this.#passive.has(source) && !this.#promised.has(topicOf(peer)),
    }));
  }

  routeTo(ports: readonly Port[]): Route {
    const stages = (sources: readonly Node[], isRemote: boolean) =>
      [...new Set(this.#sources.filter((node) => sources.includes(node)).map(topicOf))].map((topic) => ({
        topic,
        isRemote,
      }));
    return [...stages(this.#remoteOf(ports), true), ...stages(this.#localOf(ports), false)];
  }

  /** Returns the input topics whose records wait until the table of a join is ready for them. */
  topicsWaitingFor(join: Node): readonly string[] {
    return this.#waiting.get(join) ?? [];
  }

  /**
   * True if timing decides which rows a join finds, because its stream cannot wait for its table. That is harmless only
   * if each record of one topic reaches both sides at once, in the order that the table is ordered by.
   * @param isShuffled True if the table is ordered by timestamps, because its versions arrive in any order
   */
  races(join: Node, isShuffled: boolean): boolean {
    const [stream, table] = join.inputs.map((port) => this.#localOf([port]));
    const waiting = this.topicsWaitingFor(join);
    const [left, right] = join.inputs.map(({ node }) => buffersBefore(node));
    const isInStep = left.length === right.length && left.every((buffer) => right.includes(buffer));
    const isInOrder = (node: Node) =>
      isInStep &&
      table.every((other) => topicOf(other) === topicOf(node)) &&
      !(isShuffled && node.source?.internal);
    return stream.some((node) => !waiting.includes(topicOf(node)) && !isInOrder(node));
  }

  #localOf(ports: readonly Port[]): Node[] {
    return [...new Set(ports.flatMap(({ node }) => this.#local.get(node) ?? []))];
  }

  #remoteOf(ports: readonly Port[]): Node[] {
    return [...new Set(this.#localOf(ports).flatMap((node) => this.#remote.get(node) ?? []))];
  }

  #feedersOf(ports: readonly Port[]): Node[] {
    return [...this.#remoteOf(ports), ...this.#localOf(ports)];
  }

  /** A topic that feeds itself has no watermark to wait for. Outputs add no peers to the sources of operators. */
  #planOutputs(sinks: readonly Node[]): void {
    const writersOf = (topic: string) => sinks.filter(({ sink }) => sink?.topic === topic);
    const feedersOf = (topic: string) => this.#feedersOf(writersOf(topic).flatMap(({ inputs }) => inputs));
    for (const topic of new Set(sinks.flatMap(({ sink }) => sink?.topic ?? []))) {
      const upstream = new Set(feedersOf(topic).map(topicOf));
      for (const each of upstream) for (const node of feedersOf(each)) upstream.add(topicOf(node));
      if (upstream.has(topic)) continue;
      this.#promised.add(topic);
      const ports = writersOf(topic).flatMap(({ inputs }) => inputs);
      for (const node of feedersOf(topic)) if (!this.isTimed(node)) this.#passive.add(node);
      this.#join(ports, (node) => this.#passive.has(node));
    }
  }

  /** Makes peers of the sources that feed these ports. */
  #join(ports: readonly Port[], gainsPeers: (source: Node) => boolean = () => true): void {
    const remote = this.#remoteOf(ports);
    const sources = this.#feedersOf(ports);
    for (const source of sources.filter(gainsPeers)) {
      const peers = this.#peers.get(source) ?? new Map<Node, boolean>();
      this.#peers.set(source, peers);
      for (const peer of sources)
        if (!peer.source?.internal) peers.set(peer, remote.length > 0 || (peers.get(peer) ?? false));
    }
  }

  /** A topic that the table itself depends on, through records or through another wait, cannot wait for it. */
  #planWaits(joins: readonly Node[]): void {
    const needs = new Map([...this.#remote].map(([node, remote]) => [topicOf(node), remote.map(topicOf)]));
    for (const join of joins) {
      const table = this.routeTo(join.inputs.slice(1)).map(({ topic }) => topic);
      const needed = new Set(table);
      for (const topic of needed) for (const other of needs.get(topic) ?? []) needed.add(other);
      const stream = new Set(this.#localOf(timeInputsOf(join)).map(topicOf));
      const waiting = [...stream].filter((topic) => !needed.has(topic));
      for (const topic of waiting) needs.set(topic, [...(needs.get(topic) ?? []), ...table]);
      this.#waiting.set(join, waiting);
    }
  }
}

const topicOf = (node: Node): string => (node.source as Source).topic;
