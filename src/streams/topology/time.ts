/** What operators and the runtime see of the event time of a task. */

import type { Progress, RepartitionClock, SourceClock } from './clocks.ts';
import type { Route } from './route.ts';
import type { WriterClock } from './writer-clock.ts';

/** A source whose partitions meet those of another at a time-based operator. */
export interface Peer {
  readonly topic: string;
  /** The position of the source among those that read the topic. */
  readonly reader: number;
  /** False if only the partition of the same task matters. */
  readonly isRemote: boolean;
  /** True if a quiet partition follows all partitions of this source, although they feed other tasks. */
  readonly leadsQuiet: boolean;
  /** True if a partition pauses while it is far ahead of this source. */
  readonly limitsLead: boolean;
}

/** The place of an operator in the flow of event time. */
export interface OperatorTime {
  /** For each input, the clocks and buffers before it. The lowest one counts. */
  readonly inputs: readonly (readonly Progress[])[];
  /** What the operator tells the following ones. It is read only if the operator has a `TimeUse`. */
  readonly output: Progress;
  /** Set by an as-of join that has no room for more versions, so that its stream must catch up with the table. */
  isFull: boolean;
  /** True with `views`: a busy input keeps the operator from being idle, even if no record reaches it. */
  readonly followsInputs: boolean;
  /** Returns the route to one input, or to all. */
  routeTo(input?: number): Route;
  /** Returns the name of the store of an input that is a table. */
  storeOf(input: number): string;
}

/** A table join for which the records of an input must wait. */
export interface TableWait {
  readonly route: Route;
  /** How long to wait for changes of the table that have yet to be written. */
  readonly waitMs: number;
  /** True if the join is as of the timestamps of the table's records, which may be the commit times of a source. */
  readonly isAsOfRecords: boolean;
  /** True if a record with this timestamp may go ahead, however many changes of the table are unread. */
  covers(timestamp: number): boolean;
}

/** What the runtime sees of a task of a consistent application. Times are commit times in microseconds. */
export interface TaskCuts {
  /** The task has applied all earlier records. */
  readonly time: number;
  /** The outputs show the transactions before this time. */
  readonly shown: number;
  readonly buffered: number;
  readonly slowestInput: string;
  /** True if the next flush tells downstream tasks of a new position. */
  readonly hasNews: boolean;
  /** False until the task has been at a cut since it started. Until then, its outputs may lack rows of its tables. */
  readonly isShowing: boolean;
  /** Applies the newest watermark of an input. All records below `position` must have been processed. */
  follow(topic: string, position: number): void;
  /** Returns what the writer of an input has published, or undefined for a repartition topic. */
  sourceStateOf(topic: string): 'unpublished' | 'snapshot' | 'live' | undefined;
  /** True if it is the turn of the record that was peeked last in this topic. Call `advance` first. */
  mayProcess(topic: string): boolean;
  /** True if a source topic must pause, because the buffers of slower tasks would grow. */
  isAheadOf(topic: string, slowestTime: () => number): boolean;
  encode(): string;
}

/** The event time of one input partition. */
export interface InputTime {
  /** One entry for each source that reads the topic, or undefined if its time matters to no operator. */
  readonly sources: ({ readonly clock: SourceClock; readonly peers: readonly Peer[] } | undefined)[];
  repartition: RepartitionClock | undefined;
  /** Set for the source topics of an application with `views`. */
  writer: WriterClock | undefined;
  readonly waits: TableWait[];
  /** In a consistent application, this takes the place of all the above. */
  readonly cuts?: TaskCuts;
}

/** Returns what an input must store with its offset. `TaskHost.inputs` gives it back. */
export const savedClocksOf = ({ sources, repartition, cuts }: InputTime): string =>
  (cuts ?? repartition)?.encode() ?? sources.map((source) => source?.clock.encode() ?? '').join(';');

export const savedClockOf = (saved: string | undefined, reader: number): string | undefined =>
  saved?.split(';')[reader];
