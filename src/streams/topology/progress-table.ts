/** What the writers of the input topics have published about their progress. */

import type { SourceTime, TopicProgress } from '../../core/protocol/reading/progress.ts';
import { NEVER, UNKNOWN } from './clocks.ts';
import type { Route } from './route.ts';

/** No record that one task of a writer adds beyond `ends` is as old as `time`. */
export interface WriterPromise {
  readonly time: number;
  readonly ends: readonly number[];
  readonly isInSnapshot: boolean;
}

/** The state of those topics of a route that sources write. */
export interface SourceState {
  readonly isInSnapshot: boolean;
  /** The lowest of their watermarks, or Infinity if there is no such topic. */
  readonly time: number;
  /** The offsets that `time` covers, by topic. */
  readonly ends: ReadonlyMap<string, readonly number[]>;
  /** The time at which the last of their snapshots ended. */
  readonly snapshotEnd: number;
}

const UNSTARTED: WriterPromise = { time: UNKNOWN, ends: [], isInSnapshot: false };

export class ProgressTable {
  /** Increases with every change. */
  version = 0;
  readonly #topics = new Map<string, { newest: TopicProgress; readonly tasks: TopicProgress[] }>();
  readonly #sourceTimes = new Map<string, number>();
  /** Joins ask for every record. */
  readonly #states = new Map<Route, SourceState>();

  apply(entry: TopicProgress | SourceTime): void {
    this.version++;
    this.#states.clear();
    if (!('topic' in entry)) {
      this.#sourceTimes.set(entry.writer, entry.time);
      return;
    }
    const tasks = this.#topics.get(entry.topic)?.tasks ?? [];
    tasks[entry.task] = entry;
    this.#topics.set(entry.topic, { newest: entry, tasks });
  }

  /** Returns the last entry about a topic. */
  newestOf(topic: string): TopicProgress | undefined {
    return this.#topics.get(topic)?.newest;
  }

  /** Returns the promise of each task of the topic's writer, or undefined if no writer has published any. */
  promisesOf(topic: string): WriterPromise[] | undefined {
    const known = this.#topics.get(topic);
    if (!known) return undefined;
    return Array.from({ length: known.newest.tasks }, (_, task) => {
      if (!known.tasks[task]) return UNSTARTED;
      const { time, ends, source, writer } = known.tasks[task];
      const sourceTime = source?.isInSnapshot === false ? this.#sourceTimes.get(writer) : undefined;
      return {
        time: Math.max(time, sourceTime ?? UNKNOWN),
        ends,
        isInSnapshot: source?.isInSnapshot === true,
      };
    });
  }

  sourcesOf(route: Route): SourceState {
    const known = this.#states.get(route);
    if (known) return known;
    const ends = new Map<string, readonly number[]>();
    const state = { isInSnapshot: false, time: NEVER, ends, snapshotEnd: UNKNOWN };
    for (const { topic } of route) {
      const source = this.newestOf(topic)?.source;
      const promise = source && this.promisesOf(topic)?.[0];
      if (!promise) continue;
      state.isInSnapshot ||= promise.isInSnapshot;
      state.time = Math.min(state.time, promise.time);
      state.snapshotEnd = Math.max(state.snapshotEnd, source.snapshotEnd);
      ends.set(topic, promise.ends);
    }
    this.#states.set(route, state);
    return state;
  }
}
