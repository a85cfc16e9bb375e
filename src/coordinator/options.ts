import type { Clock, Logger, Meter, Random, Timers } from '../platform/ports.ts';
import type { MayKnow } from './consumer/topic-patterns.ts';
import type { MetadataLog } from './group-log.ts';
import type { GroupLimits } from './limits.ts';

export interface GroupCoordinatorOptions {
  readonly log: MetadataLog;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly logger: Logger;
  readonly meter?: Meter | undefined;
  readonly limits?: Partial<GroupLimits>;
  /** Restricts pattern subscriptions to the topics that a member is authorized to describe. */
  readonly mayKnow?: MayKnow;
}
