import type { Platform } from '../core/platform/ports.ts';
import type { NodeConfig } from '../core/server/config/config.ts';
import { CoreNode, type NodePlatform } from '../core/server/core-node.ts';
import type { Subscribers } from '../live/handlers/subscribers.ts';
import type { JobTracker } from '../queues/jobs/tracker.ts';
import type { Scheduler } from '../queues/scheduler/scheduler.ts';
import type { ShareService } from '../queues/share/service.ts';
import type { SchemaValidator } from '../schemas/validation/schema-validator.ts';
import { FEATURES } from './features.ts';
import { EMPTY_IMAGE } from './metadata.ts';

/** The node that Odradek ships: the core with all features. `start` and `stop` are called once each. */
export class OdradekNode extends CoreNode {
  /**
   * Opens the data directory and recovers its logs, as `CoreNode.open` does.
   * @throws IdentityError, DiskError
   */
  static override open(config: NodeConfig, platform: Platform | NodePlatform): Promise<OdradekNode> {
    // biome-ignore lint/complexity/noThisInStatic: `super` keeps this class as the one to construct.
    return super.open(config, platform, { empty: EMPTY_IMAGE, features: FEATURES }) as Promise<OdradekNode>;
  }

  get scheduler(): Scheduler {
    return this.context.scheduler as Scheduler;
  }

  /** Tracks jobs by id in the status topics that this node leads. */
  get jobs(): JobTracker {
    return this.context.jobs as JobTracker;
  }

  /** Serves share groups for the partitions that this node leads. */
  get shares(): ShareService {
    return this.context.shares;
  }

  /** The push subscriptions of this node's clients. */
  get subscribers(): Subscribers {
    return this.context.subscribers as Subscribers;
  }

  /** Validates the schema ids of produced records. The schema registry attaches to it at startup. */
  get schemaValidator(): SchemaValidator {
    return this.context.schemaValidator;
  }
}
