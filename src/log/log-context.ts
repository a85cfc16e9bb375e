/** The objects and settings that all logs of one directory share. */

import type { Clock, Disk, Logger } from '../platform/ports.ts';
import type { Slabs } from '../platform/slabs.ts';
import type { FilePool } from './file-pool.ts';
import type { FreeSpace } from './free-space.ts';
import type { IndexCache } from './index-cache.ts';
import type { LogLimits } from './log-config.ts';
import type { LogEvents } from './log-events.ts';
import type { TailBudget } from './tail-cache.ts';

export interface LogContext {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly events: LogEvents;
  readonly limits: LogLimits;
  readonly pool: FilePool;
  readonly slabs: Slabs;
  readonly budget: TailBudget;
  readonly indexCache: IndexCache;
  readonly freeSpace: FreeSpace;
  /** Returns whether the feature level allows the padding that direct writes leave at the end of a segment. */
  mayPad(): boolean;
  /** Writes the offsets checkpoint for all logs. Calls made during a write share the next write. */
  persistOffsets(): Promise<void>;
  /**
   * Records a failed fsync on disk, so that recovery does not trust the page cache unless a clean shutdown
   * follows.
   */
  recordFailedSync(): Promise<void>;
  /** Durably moves a partition directory to `.trash` for later deletion. */
  moveToTrash(directory: string): Promise<void>;
}
