import type { Slabs } from '../../src/core/platform/slabs.ts';

/** A callback scheduled at a virtual time. */
export interface SimEvent {
  readonly id: number;
  /** `label` names the kind of event, and `detail` its subject, such as a file path. */
  readonly label: string;
  readonly detail: string;
  readonly atMs: number;
  /** The process that the event belongs to. The event is dropped if that process has died. */
  readonly owner: Incarnation | undefined;
  readonly run: () => void;
  cancelled: boolean;
  /** The position in the heap, or -1 if the event is not queued. */
  index: number;
}

/** One run of a node's process, from start to exit. Its timers and I/O stop when it exits. */
export interface Incarnation {
  readonly node: Machine;
  readonly number: number;
  alive: boolean;
  /** The pool of a node's process, which poisons each message after its release. */
  slabs?: Slabs;
}

/** The view of a node that the timeline and the network use. */
export interface Machine {
  readonly name: string;
  readonly running: boolean;
  readonly paused: boolean;
  /** False from a power loss until the restart. Connection attempts then time out instead of being refused. */
  readonly powered: boolean;
  readonly incarnation: Incarnation;
  /** The errors that crashed this machine's processes, oldest first. */
  readonly crashes: readonly Error[];
  /** Defers an event that became due while the process was paused. */
  hold(event: SimEvent): void;
}

/** Thrown by `platform.crash` to unwind the crashed process. The simulator catches it. */
export class SimCrash extends Error {
  override readonly name = 'SimCrash';
}
