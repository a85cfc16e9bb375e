/**
 * Finds out when every record that has entered a route has reached a task. It notes the end offsets of each topic in
 * turn, and waits until they are processed. Unlike a lag of zero, that also happens under continuous load.
 */

import type { TopicPartition } from '../../core/client/topic-partition.ts';
import { NEVER, UNKNOWN } from '../topology/clocks.ts';
import type { ProgressTable, SourceState } from '../topology/progress-table.ts';
import type { Route } from '../topology/route.ts';
import type { Context } from './context.ts';
import { isRecoverable, reasonOf } from './failures.ts';
import type { GroupProgress, Signals } from './group-progress.ts';
import type { Input } from './input.ts';

const RETRY_MS = 500;

/** What was known when a check started. */
interface Start {
  readonly wallMs: number;
  readonly endOffsets: ReadonlyMap<Input, number>;
  /** What the sources that write the route's topics had published before the first lookup. */
  sources?: SourceState | undefined;
}

interface Check extends Start {
  /** The position in the route. */
  stage: number;
  lookUpAtMs: number;
  ends: readonly (TopicPartition & { readonly offset: number })[] | undefined;
}

const isSourceTopic = ({ topology }: Context, topic: string): boolean =>
  topology.subtopologies.some(({ sourceTopics }) => sourceTopics.includes(topic));

export class CatchUp {
  readonly #context: Context;
  readonly #group: GroupProgress;
  readonly #signals: Signals;
  readonly #route: Route;
  readonly #inputs: readonly Input[];
  readonly #progress: ProgressTable | undefined;
  /** The number of the route's topics that are not repartition topics. */
  readonly #sourceTopics: number;
  #completed: Start = { wallMs: UNKNOWN, endOffsets: new Map() };
  #check: Check | undefined;

  constructor(
    context: Context,
    group: GroupProgress,
    signals: Signals,
    route: Route,
    inputs: readonly Input[],
    progress: ProgressTable | undefined,
  ) {
    this.#progress = progress;
    this.#sourceTopics = route.filter(({ topic }) => isSourceTopic(context, topic)).length;
    this.#context = context;
    this.#group = group;
    this.#signals = signals;
    this.#route = route;
    this.#inputs = inputs;
  }

  get isChecking(): boolean {
    return this.#check !== undefined;
  }

  /** True if the records that entered the route before a wall-clock time have arrived. Otherwise it starts a check. */
  coversTime(wallMs: number): boolean {
    if (this.#completed.wallMs >= wallMs) return true;
    this.#start(0);
    return false;
  }

  /** Likewise for the records that entered it before the next record of `input` was written, or `delayMs` later. */
  coversHead(input: Input, delayMs: number): boolean {
    if ((input.head?.offset ?? 0) < (this.#completed.endOffsets.get(input) ?? 0)) return true;
    this.#start(delayMs);
    return false;
  }

  /**
   * True if the task has all transactions up to a commit time, from those topics of the route that sources write.
   * Otherwise it starts a check, as soon as the sources have written them.
   */
  coversCommit(time: number): boolean {
    const sources = this.#progress?.sourcesOf(this.#route);
    if (!sources || sources.time === NEVER) return true;
    const covered = this.#completed.sources;
    if (covered?.ends.size === sources.ends.size && covered.time >= time) return true;
    if (sources.time >= time) this.#start(0);
    return false;
  }

  /** True if sources write all source topics of the route, so that `coversCommit` leaves nothing to wait for. */
  get hasOnlyCommits(): boolean {
    return this.#progress?.sourcesOf(this.#route).ends.size === this.#sourceTopics;
  }

  /** Continues the check, and returns true if it has completed. `isSettled` means that no record is inside the task. */
  step(isSettled: boolean): boolean {
    const check = this.#check;
    if (!check) return false;
    for (; check.stage < this.#route.length; check.stage++) {
      const { isRemote } = this.#route[check.stage];
      if (!check.ends && this.#nowMs() >= check.lookUpAtMs) {
        check.sources ??= this.#progress?.sourcesOf(this.#route);
        if (check.sources?.isInSnapshot) this.#check = undefined;
        else this.#lookUp(check);
      }
      if (!check.ends?.every((end) => this.#positionOf(end, isRemote) >= end.offset)) return false;
      check.ends = undefined;
      check.lookUpAtMs = UNKNOWN;
    }
    if (!isSettled) return false;
    this.#completed = check;
    this.#check = undefined;
    return true;
  }

  #start(delayMs: number): void {
    // The end of a topic is not the end of its snapshot. The task asks again after that has been published.
    if (this.#check || this.#progress?.sourcesOf(this.#route).isInSnapshot) return;
    this.#check = {
      wallMs: this.#context.cluster.runtime.clock.wallMs(),
      endOffsets: new Map(this.#inputs.map((input) => [input, input.endOffset])),
      stage: 0,
      lookUpAtMs: this.#nowMs() + delayMs,
      ends: undefined,
    };
    this.step(false);
  }

  #lookUp(check: Check): void {
    const { admin, telemetry } = this.#context;
    const { topic, isRemote } = this.#route[check.stage];
    const partitions = isRemote
      ? Array.from({ length: this.#group.partitionCount(topic) }, (_, partition) => ({ topic, partition }))
      : this.#inputs.filter((input) => input.topic === topic);
    // In a repartition topic, committed records may follow another instance's open transaction, which ends soon.
    // A transaction of another application may stay open for minutes.
    const isSource = isSourceTopic(this.#context, topic);
    // The marker of a transaction can reach the progress topic before it reaches the others.
    const published = check.sources?.ends.get(topic) ?? [];
    check.lookUpAtMs = Number.POSITIVE_INFINITY;
    admin
      .listOffsets(partitions, 'latest', { isolationLevel: isSource ? 'read_committed' : 'read_uncommitted' })
      .then(
        (ends) => {
          check.ends = ends.map((end) => ({
            ...end,
            offset: Math.max(end.offset, published[end.partition] ?? 0),
          }));
          this.#signals.wake();
        },
        (error: unknown) => {
          if (!isRecoverable(error)) return this.#signals.fail(error);
          check.lookUpAtMs = this.#nowMs() + RETRY_MS;
          telemetry.warn(
            { topic, reason: reasonOf(error) },
            'A join or timer waits for the end offsets of a topic',
          );
        },
      );
  }

  #positionOf({ topic, partition }: TopicPartition, isRemote: boolean): number {
    if (isRemote) return this.#group.committedOffset(topic, partition);
    return (this.#inputs.find((each) => each.topic === topic) as Input).position;
  }

  #nowMs(): number {
    return this.#context.cluster.runtime.realTime.clock.monotonicMs();
  }
}
