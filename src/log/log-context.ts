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
  /** Returns whether a segment may end in padding. */
  mayPad(): boolean;
  /** Writes the offsets of every log of the directory. Calls made during a write share the next one. */
  persistOffsets(): Promise<void>;
  /** Notes on disk that a sync failed. Until there was a clean stop, no start may trust the page cache. */
  doubtPageCache(): Promise<void>;
  /** Moves a partition's folder out of the way, durably, to be deleted later. */
  moveToTrash(folder: string): Promise<void>;
}
