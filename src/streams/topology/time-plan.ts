/** Derives from a topology which inputs need watermarks, which share their time, and which wait for tables. */

import type { Node, Port, Source } from './node.ts';
import type { Peer, Route } from './time.ts';

/** The result of a table join has the time of its stream. */
const timeInputsOf = ({ operator, inputs }: Node): readonly Port[] =>
  operator.time?.kind === 'lookup' ? inputs.slice(0, 1) : inputs;

/** The sets of inputs whose lowest time an operator reads. */
function clockInputsOf({ operator: { time }, inputs }: Node): (readonly Port[])[] {
  if (time?.kind === 'clock') return [inputs];
  return time?.kind === 'lookup' && time.isAsOf ? inputs.map((port) => [port]) : [];
}

export class TimePlan {
  /** True if any task sends watermarks to another. */
  readonly hasWatermarks: boolean;
  readonly #sources: readonly Node[];
  readonly #writers = new Map<string, Node>();
  /** The source nodes in the same task that feed each node. */
  readonly #local = new Map<Node, readonly Node[]>();
  /** The source nodes in other tasks that feed each source of a repartition topic. */
  readonly #remote = new Map<Node, readonly Node[]>();
  readonly #peers = new Map<Node, Map<Node, boolean>>();
  readonly #waiting = new Map<Node, string[]>();

  /** @param nodes Each node comes after its inputs, and each repartition topic is written before it is read. */
  constructor(nodes: readonly Node[]) {
    this.#sources = nodes.filter((node) => node.source);
    for (const node of nodes) {
      if (node.sink?.internal) this.#writers.set(node.sink.topic, node);
      this.#local.set(node, node.source ? [node] : this.#localOf(timeInputsOf(node)));
      const writer = node.source?.internal && this.#writers.get(node.source.topic);
      if (writer) this.#remote.set(node, [...this.#remoteOf(writer.inputs), ...this.#localOf(writer.inputs)]);
      for (const ports of clockInputsOf(node)) this.#join(ports);
    }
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

  peersOf(source: Node): Peer[] {
    return [...(this.#peers.get(source) ?? [])].map(([peer, isRemote]) => ({
      topic: topicOf(peer),
      reader: this.#sources.filter((other) => topicOf(other) === topicOf(peer)).indexOf(peer),
      isRemote,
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

  #localOf(ports: readonly Port[]): Node[] {
    return [...new Set(ports.flatMap(({ node }) => this.#local.get(node) ?? []))];
  }

  #remoteOf(ports: readonly Port[]): Node[] {
    return [...new Set(this.#localOf(ports).flatMap((node) => this.#remote.get(node) ?? []))];
  }

  /** Makes peers of the sources that feed these ports. */
  #join(ports: readonly Port[]): void {
    const remote = this.#remoteOf(ports);
    const sources = [...remote, ...this.#localOf(ports)];
    for (const source of sources) {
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
