import type { ConnectionHandlers } from '../../src/core/platform/ports.ts';
import type { Incarnation } from './event.ts';

export type SideName = 'a' | 'b';

/** The process and handlers at one end of a connection. */
export interface SimSide {
  readonly owner: Incarnation;
  readonly handlers: ConnectionHandlers | undefined;
  readonly messageBytesMax: number;
  /** On the accepting side, notifies the listener and returns its handlers. */
  readonly accept?: () => ConnectionHandlers;
}

/** A message or control packet in transit. `arrive` runs on the receiving side. */
export interface Frame {
  readonly label: string;
  /** The message's checksum, or 0 for a control packet. */
  readonly checksum: number;
  readonly bytes: number;
  readonly dueMs: number;
  readonly arrive: () => void;
}

/** One end of a connection, with its outgoing frames in transit. */
export class End {
  readonly name: SideName;
  readonly nodeName: string;
  side: SimSide | undefined;
  handlers: ConnectionHandlers | undefined;
  /** `closing` means that this end was closed locally and `onClose` has not run yet. */
  state: 'connecting' | 'open' | 'closing' | 'closed' = 'connecting';
  reading = true;
  /** Frames in transit from this end, in delivery order. */
  outgoing: Frame[] = [];
  outgoingBytes = 0;
  lastDueMs = 0;
  /** Messages sent before the connection was established. */
  readonly unsent: (readonly Uint8Array[])[] = [];
  /** Incremented whenever `silent` changes, to invalidate pending timeouts. */
  silence = 0;
  silent = false;
  /** True while a firewall drops the first frame in transit. */
  isStuck = false;
  /** Identifies the direction and connection in the trace. */
  route = '';
  pump: () => void = () => {};

  constructor(name: SideName, nodeName: string) {
    this.name = name;
    this.nodeName = nodeName;
  }

  /** Drops all frames in transit except the first `kept`. */
  drop(kept: number): void {
    for (const frame of this.outgoing.splice(kept)) this.outgoingBytes -= frame.bytes;
  }
}
