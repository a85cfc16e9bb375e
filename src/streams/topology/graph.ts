/** Collects the nodes that the DSL creates, and divides them into subtopologies. */

import type { JsonContext } from '../../core/client/json-options.ts';
import { TopologyError } from '../errors.ts';
import { checkAcyclic, checkConsistent, consistentSubtopology, reaches } from './consistent-plan.ts';
import { lineagesOf } from './lineage.ts';
import type { Node, Port } from './node.ts';
import { tableInputOf } from './table-inputs.ts';
import { OperatorTask } from './task.ts';
import { TimePlan } from './time-plan.ts';
import type {
  GlobalTableSpec,
  InternalTopic,
  Lineage,
  Revision,
  StoreSpec,
  Subtopology,
  Topology,
  ViewMode,
} from './types.ts';

/** Checks a name that is, or becomes part of, a topic name. */
export function checkName(what: string, name: string): string {
  if (typeof name === 'string' && /^(?!\.\.?$)[\w.-]{1,249}$/.test(name)) return name;
  const given = typeof name === 'string' ? JSON.stringify(name) : `a value of type ${typeof name}`;
  throw new TopologyError(`${what} must be 1 to 249 letters, digits, ".", "_" or "-", but is ${given}`);
}

/** The label of a step that the application did not ask for, and that `describe` leaves out. */
export const HIDDEN = '';

/** Marks a store that its operator brings up to date from tables whenever a task starts. */
export const refilled = (store: StoreSpec): StoreSpec => ({ ...store, refills: 'outdated' });

/** Names the topics of a store that an exit fills. They differ from those that the same name has without views. */
export const viewNameOf = (name: string): string => `${name}-view`;

const distinct = (names: readonly string[]): string[] => [...new Set(names)].sort();

/** Merges the sets that overlap. */
function disjoint(sets: readonly (readonly string[])[]): string[][] {
  let merged: string[][] = [];
  for (const set of sets) {
    const overlapping = merged.filter((other) => other.some((name) => set.includes(name)));
    merged = [
      ...merged.filter((other) => !overlapping.includes(other)),
      distinct([set, ...overlapping].flat()),
    ];
  }
  return merged.sort((a, b) => (a[0] < b[0] ? -1 : 1));
}

export class Graph {
  readonly applicationId: string;
  /** See `ViewMode`. */
  readonly views: boolean;
  readonly consistent: boolean;
  readonly globalTables: GlobalTableSpec[] = [];
  /** The defaults and the logger of the JSON serdes in the topology. It is set before any node is added. */
  client: JsonContext = {};
  /** See `Topology.unordered`. */
  readonly unordered: string[] = [];
  /** See `Topology` for these four. */
  readonly racingJoins: string[] = [];
  readonly tableOutputs = new Set<string>();
  queriesTables = false;
  inheritsLogicalTypes = false;
  /** True once the changes of a table are used as a stream. */
  streamsTables = false;
  /** Becomes part of the signature of each later store, so that another revision cannot continue its state. */
  revision: Revision | undefined;
  /** Makes an output with new memory leave its topic alone until its table has caught up. See view-output.ts. */
  withholdsOutputs = false;
  /** The name of the join behind each of `Topology.waitingTopics`. */
  readonly waitingJoins = new Map<string, string>();
  /** See `TableCode.functions`. */
  readonly tableFunctions: unknown[] = [];
  /** The topics that tables write with the option `views`. */
  readonly viewOutputs: { topic: string; name: string; isExclusive: boolean }[] = [];
  /** Every node in order of creation, with the topics that feed it within its subtopology. */
  readonly #upstream = new Map<Node, readonly string[]>();
  readonly #names = new Set<string>();
  #topology: Topology | undefined;

  constructor(applicationId: string, { views, consistent }: ViewMode) {
    this.views = views;
    this.consistent = consistent;
    this.applicationId = checkName('applicationId', applicationId);
  }

  /** All nodes, in order of creation. */
  get nodes(): Node[] {
    return [...this.#upstream.keys()];
  }

  /** Adds a node and returns its first output. */
  add(node: Node): Port {
    this.#checkOpen();
    const topics = node.source
      ? [node.source.topic]
      : node.inputs.flatMap((port) => this.#topicsOf(port.node));
    this.#upstream.set(node, distinct(topics));
    return { node, index: 0 };
  }

  addGlobalTable(table: GlobalTableSpec): void {
    this.#claim('store', table.name);
    this.globalTables.push(table);
  }

  store(name: string, signature: string, query?: StoreSpec['query']): StoreSpec {
    this.#claim('store', name);
    // Expired windows get tombstones. Retention by time could delete a window that is still open in event time.
    const changelog = { name: this.#topicName(name, 'changelog'), configs: { 'cleanup.policy': 'compact' } };
    // Records that wait in buffers would be lost without the option, and those of other versions have no commit time.
    const full = this.consistent ? `${signature}, consistent` : signature;
    const revised = this.revision === undefined ? full : `${full}, revision ${this.revision.text}`;
    return { name, signature: revised, changelog, ...(query && { query }) };
  }

  /** Returns a store that receives the rows of an exit, which fills it when both are new. */
  viewStore(name: string, signature: string, query?: StoreSpec['query']): StoreSpec {
    this.#claim('store', name);
    const id = viewNameOf(name);
    return { ...this.store(id, signature, query), name, id, refills: 'empty' };
  }

  repartitionTopic(name: string, partitions?: number): InternalTopic {
    this.#claim('repartition topic', name);
    // Records are purged once they are processed, and their timestamps carry event time.
    const configs = {
      'cleanup.policy': 'delete',
      'retention.ms': '-1',
      'message.timestamp.type': 'CreateTime',
    };
    return { name: this.#topicName(name, 'repartition'), partitions, configs };
  }

  /** True if an operator relies on all records of a key of this topic being in one partition. */
  isReadByKey(source: Node): boolean {
    const reached = new Set([source]);
    for (const node of this.#upstream.keys()) {
      if (!node.inputs.some((port) => reached.has(port.node))) continue;
      if (node.store || node.keyed) return true;
      reached.add(node);
    }
    return false;
  }

  /** Says whether two points are in one subtopology, or whether the records of the first one's reach the second one's. */
  relationOf(from: Port, to: Port): 'same' | 'upstream' | undefined {
    const components = [...this.components().values()];
    if (components.some((nodes) => nodes.includes(from.node) && nodes.includes(to.node))) return 'same';
    return reaches(components, from.node, to.node) ? 'upstream' : undefined;
  }

  /** See `TimePlan.races`. The join is not added. */
  wouldRace(join: Node, isShuffled: boolean): boolean {
    for (const { node } of join.inputs) this.#topicsOf(node);
    return new TimePlan([...this.#upstream.keys(), join]).races(join, isShuffled);
  }

  /** Returns the name, with a number if a store has it. */
  unusedStoreName(name: string): string {
    return this.#unusedName('store', name);
  }

  unusedRepartitionName(name: string): string {
    return this.#unusedName('repartition topic', name);
  }

  #unusedName(kind: string, name: string): string {
    let unused = name;
    for (let n = 2; this.#names.has(`${kind} "${unused}"`); n++) unused = `${name}-${n}`;
    return unused;
  }

  /** Returns the nodes of each subtopology by its ID. */
  components(): Map<string, Node[]> {
    const { nodes } = this;
    return new Map(
      disjoint([...this.#upstream.values()]).map((topics) => [
        topics[0],
        nodes.filter((node) => topics.includes(this.#topicsOf(node)[0])),
      ]),
    );
  }

  /** Completes the topology. No operator can be added afterward. */
  build(): Topology {
    const { nodes } = this;
    if (nodes.length === 0)
      throw new TopologyError('the application reads no topic; call stream() or table() first');
    const plan = new TimePlan(nodes, this.views);
    const lineages = lineagesOf(nodes);
    this.#topology ??= {
      applicationId: this.applicationId,
      revision: this.revision,
      views: this.views,
      consistent: this.consistent,
      subtopologies: this.#subtopologies(nodes, plan, lineages),
      hasWatermarks: plan.hasWatermarks,
      globalTables: this.globalTables,
      unordered: this.unordered,
      racingJoins: this.racingJoins,
      waitingTopics: [...this.waitingJoins.keys()],
      without: (topics) => this.#rebuildWithout(topics),
      tableOutputs: [...this.tableOutputs],
      queriesTables: this.queriesTables,
      inheritsLogicalTypes: this.inheritsLogicalTypes,
      windowTopics: distinct(nodes.flatMap(({ sink }) => (sink?.hasWindows ? sink.topic : []))),
      async prepare() {
        await Promise.all(nodes.map((node) => node.sink?.prepare?.()));
      },
    };
    return this.#topology;
  }

  #rebuildWithout(topics: readonly string[]): Topology {
    const { nodes } = this;
    const bypass = (port: Port): Port => {
      const topic = port.node.source?.topic ?? '';
      return topics.includes(topic)
        ? (nodes.find(({ sink }) => sink?.topic === topic) as Node).inputs[0]
        : port;
    };
    this.#topology = undefined;
    this.#upstream.clear();
    for (const node of nodes) {
      if (topics.includes((node.source ?? node.sink)?.topic ?? '')) continue;
      // Ports and operators refer to a node by its identity, so it changes in place.
      this.add(Object.assign(node, { inputs: node.inputs.map(bypass) }));
    }
    for (const topic of topics) {
      this.racingJoins.push(this.waitingJoins.get(topic) as string);
      this.waitingJoins.delete(topic);
    }
    return this.build();
  }

  #subtopologies(nodes: readonly Node[], plan: TimePlan, lineages: readonly Lineage[]): Subtopology[] {
    const all = [...this.components()].map(([id, members]) => this.#subtopology(id, members, plan, lineages));
    if (!this.consistent) return all;
    checkConsistent(nodes);
    checkAcyclic(all);
    const bufferOf = (topic: string): StoreSpec => {
      const name = topic.slice(this.applicationId.length + 1, -'-repartition'.length);
      return refilled(this.store(`${name}-buffer`, 'records in commit order'));
    };
    return all.map((subtopology) => consistentSubtopology(subtopology, bufferOf));
  }

  #subtopology(
    id: string,
    nodes: readonly Node[],
    plan: TimePlan,
    lineages: readonly Lineage[],
  ): Subtopology {
    const sources = nodes.flatMap((node) => node.source ?? []);
    const sinks = nodes.flatMap((node) => node.sink ?? []);
    const topics = (ends: readonly { topic: string }[]) => distinct(ends.map(({ topic }) => topic));
    const keyed = nodes.filter((node) => node.store || node.keyed);
    return {
      id,
      sourceTopics: topics(sources.filter((source) => !source.internal)),
      repartitionSourceTopics: sources.flatMap((source) => source.internal ?? []),
      repartitionSinkTopics: topics(sinks.filter((sink) => sink.internal)),
      sinkTopics: topics(sinks.filter((sink) => !sink.internal)),
      promisedTopics: topics(sinks.filter((sink) => plan.isPromised(sink.topic))),
      tableTopics: topics(sources.filter((source) => source.isTable)),
      tables: nodes
        .filter(({ source }) => source?.isTable)
        .map((node) => tableInputOf([...this.#upstream.keys()], node)),
      copartitionGroups: disjoint(keyed.map((node) => this.#topicsOf(node))).filter(
        (group) => group.length > 1,
      ),
      stores: nodes.flatMap((node) => node.store ?? []),
      feeds: lineages.filter((lineage) => sources.some(({ topic }) => lineage.topics.has(topic))),
      createTask: (host) => new OperatorTask(nodes, plan, host),
    };
  }

  #topicsOf(node: Node): readonly string[] {
    const topics = this.#upstream.get(node);
    if (topics) return topics;
    throw new TopologyError(
      'streams and tables of different applications cannot be combined; connect them with a topic',
    );
  }

  #topicName(name: string, kind: string): string {
    return checkName(`the name of a ${kind} topic`, `${this.applicationId}-${name}-${kind}`);
  }

  #claim(kind: string, name: string): void {
    this.#checkOpen();
    const entry = `${kind} "${checkName(`the name of a ${kind}`, name)}"`;
    if (this.#names.has(entry))
      throw new TopologyError(`the ${entry} already exists; give each operator its own name`);
    this.#names.add(entry);
  }

  #checkOpen(): void {
    if (this.#topology)
      throw new TopologyError('the application has started; add all operators before running it');
  }
}
