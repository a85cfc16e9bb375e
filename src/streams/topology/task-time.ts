/** The event time of one task: it connects the clocks of the inputs to the operators, and sends watermarks. */

import {
  lowestHeld,
  lowestTime,
  NEVER,
  type Progress,
  RepartitionClock,
  SourceClock,
  UNKNOWN,
  watermarkHeaders,
} from './clocks.ts';
import type { Node, Port } from './node.ts';
import { type InputTime, type OperatorTime, savedClockOf, type TableWait } from './time.ts';
import type { TimePlan } from './time-plan.ts';
import type { TaskHost } from './types.ts';
import { WriterClock } from './writer-clock.ts';

interface Announcer {
  readonly topic: string;
  readonly inputs: readonly Progress[];
  sent: Progress;
}

/** A derived table has the store of the table that it is derived from. */
export const storeOf = (node: Node): string => node.store?.name ?? storeOf(node.inputs[0].node);

export class TaskTime {
  readonly inputs = new Map<string, InputTime>();
  readonly #host: TaskHost;
  readonly #operators = new Map<Node, OperatorTime>();
  readonly #clocks = new Map<Node, Progress>();
  readonly #announcers: Announcer[] = [];
  /** The clocks and buffers before each output topic whose watermark is published. */
  readonly #outputs = new Map<string, readonly Progress[]>();

  constructor(nodes: readonly Node[], plan: TimePlan, host: TaskHost) {
    this.#host = host;
    for (const node of nodes) {
      const inputs = node.inputs.map((port) => this.#progressAt(port));
      const output = { time: node.operator.time?.kind === 'clock' ? UNKNOWN : NEVER, held: NEVER };
      const time: OperatorTime = {
        inputs,
        output,
        isFull: false,
        followsInputs: plan.views,
        routeTo: (input) => plan.routeTo(input === undefined ? node.inputs : [node.inputs[input]]),
        storeOf: (input) => storeOf(node.inputs[input].node),
      };
      this.#operators.set(node, time);
      if (node.source) this.#addSource(node, node.source.topic, plan);
      if (node.sink?.internal && plan.carriesWatermarks(node.sink.topic))
        this.#announcers.push({
          topic: node.sink.topic,
          inputs: inputs[0],
          sent: { time: UNKNOWN, held: NEVER },
        });
      if (node.sink && plan.isPromised(node.sink.topic))
        this.#outputs.set(node.sink.topic, [...(this.#outputs.get(node.sink.topic) ?? []), ...inputs.flat()]);
      const use = node.operator.time;
      if (use?.kind !== 'lookup' || (use.isDefault && host.semantics === 1)) continue;
      const wait: TableWait = {
        route: time.routeTo(1),
        waitMs: use.waitMs,
        isAsOfRecords: use.isAsOf && !plan.extractsTime(node.inputs[1]),
        // The rows of a table are often in no order, so its watermark counts only where memory requires that.
        covers: (timestamp) => time.isFull && lowestTime(inputs[1]) - use.graceMs > timestamp,
      };
      for (const topic of plan.topicsWaitingFor(node)) this.inputs.get(topic)?.waits.push(wait);
    }
    for (const { source } of plan.views ? nodes : []) {
      const input = source && !source.internal ? this.inputs.get(source.topic) : undefined;
      if (!source || !input) continue;
      const clocks = input.sources.flatMap((each) => each?.clock ?? []);
      input.writer ??= new WriterClock(source.topic, host.partition, clocks);
    }
  }

  of(node: Node): OperatorTime {
    return this.#operators.get(node) as OperatorTime;
  }

  /** Sends each watermark that has changed to all partitions of its topic, behind the records that it covers. */
  sendWatermarks(): void {
    const host = this.#host;
    for (const announcer of this.#announcers) {
      const { topic, inputs, sent } = announcer;
      const progress = { time: lowestTime(inputs), held: lowestHeld(inputs) };
      if (progress.time === sent.time && progress.held === sent.held) continue;
      announcer.sent = progress;
      const tasks = Math.max(host.partition + 1, ...[...this.inputs.keys()].map(host.partitionCount));
      const headers = watermarkHeaders(host.partition, tasks, progress);
      for (let partition = 0; partition < host.partitionCount(topic); partition++)
        host.send(topic, null, null, Math.floor(host.wallMs()), headers, partition);
    }
  }

  /** Reports the watermark of each output topic. */
  promiseOutputs(): void {
    for (const [topic, inputs] of this.#outputs) this.#host.promise?.(topic, lowestTime(inputs));
  }

  #addSource(node: Node, topic: string, plan: TimePlan): void {
    const input = this.inputs.get(topic) ?? {
      sources: [],
      repartition: undefined,
      writer: undefined,
      waits: [],
    };
    this.inputs.set(topic, input);
    const saved = this.#host.inputs.get(topic);
    // Merged topics may differ in their partition counts, so a task may lack an input.
    if (!plan.isTimed(node) || !this.#host.inputs.has(topic)) input.sources.push(undefined);
    else if (node.source?.internal) {
      input.repartition = new RepartitionClock(saved);
      this.#clocks.set(node, input.repartition);
    } else {
      const clock = new SourceClock(
        savedClockOf(saved, input.sources.length),
        this.#host.wallMs(),
        node.source?.extractsTime,
      );
      input.sources.push({ clock, peers: plan.peersOf(node) });
      this.#clocks.set(node, clock);
    }
  }

  #progressAt({ node, index }: Port): readonly Progress[] {
    const clock = this.#clocks.get(node);
    if (clock) return [clock];
    const { inputs, output } = this.of(node);
    const use = node.operator.time;
    if (use?.kind === 'clock') return index === use.lateOutput ? [] : [output];
    if (use?.kind === 'lookup') return inputs[0];
    return [...new Set(inputs.flat()), ...(use ? [output] : [])];
  }
}
