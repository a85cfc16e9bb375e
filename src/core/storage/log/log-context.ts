/** The objects and settings that all logs of one directory share. */

import type { Clock, Disk, Logger, Timers } from '../../platform/ports.ts';
import type { Slabs } from '../../platform/slabs.ts';
import type { StoredDates } from '../../platform/time/stored-dates.ts';
import type { FilePool } from './files/file-pool.ts';
import type { FreeSpace } from './files/free-space.ts';
import type { Journal } from './journal/journal.ts';
import type { KeyIndexer } from './keys/key-indexer.ts';
import type { LogLimits } from './log-config.ts';
import type { LogEvents } from './log-events.ts';
import type { ProducerLimiter } from './producers/producer-limits.ts';
import type { SharedReads } from './reading/shared-reads.ts';
import type { TailBudget } from './reading/tail-cache.ts';
import type { IndexCache } from './segments/index-cache.ts';
import type { RemoteTier } from './tiers/remote-tier.ts';

export interface LogContext {
  readonly disk: Disk;
  readonly clock: Clock;
  /** Judges the dates of producers and segments, which recovery takes before the time is agreed. */
  readonly dates: StoredDates;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly events: LogEvents;
  readonly limits: LogLimits;
  readonly pool: FilePool;
  readonly journal: Journal;
  readonly slabs: Slabs;
  readonly budget: TailBudget;
  readonly sharedReads: SharedReads;
  readonly indexCache: IndexCache;
  readonly keyIndexer: KeyIndexer;
  readonly producerLimiter: ProducerLimiter;
  readonly freeSpace: FreeSpace;
  /** The names of the logs that may need a segment checkpoint, so that idle logs cost nothing in a cycle. */
  readonly changedLogs: Set<string>;
  /**
   * Returns whether the cluster's feature level allows direct (`O_DIRECT`) writes. They change the file
   * format slightly, because they pad the segment to a whole disk block.
   */
  mayPad(): boolean;
  /** See `LogPolicy.mayShift`. */
  mayShift(): boolean;
  /** Returns whether a running backup needs a topic's records. */
  isHeld(topicId: string): boolean;
  /** See `LogPolicy.neededOffset`. */
  neededOffset(topicId: string, partition: number): number | undefined;
  /** See `LogPolicy.holdsState`. */
  holdsState(topicId: string): boolean;
  /** Returns the remote tier of a tiered partition. */
  remoteOf(topicId: string, partition: number): RemoteTier | undefined;
  /** Writes the offsets checkpoint for all logs. Calls made during a write share the next write. */
  persistOffsets(): Promise<void>;
  /**
   * Records on disk that an fsync failed, so some data may exist only in the page cache. Unless a clean
   * shutdown follows, the next startup writes the unsynced data again.
   */
  recordFailedSync(): Promise<void>;
  /** Durably moves a partition directory to `.trash` for later deletion. */
  moveToTrash(name: string): Promise<void>;
}
