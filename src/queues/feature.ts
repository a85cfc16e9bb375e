/** What queues add to a node. `metadata/index.ts` has what they add to the cluster metadata. */

import type { SendToNode } from '../core/cluster/metadata/leader-client.ts';
import type { Logger } from '../core/platform/ports.ts';
import type { Feature } from '../core/server/feature.ts';
import { PriorityPlacement } from './controller/priority-placement.ts';
import type { ShareCoordinator } from './coordinator/coordinator.ts';
import { QUEUE_APIS } from './handlers/apis.ts';
import { QUEUE_STEPS } from './handlers/produce-steps.ts';
import type { JobTracker } from './jobs/tracker.ts';
import type { Scheduler } from './scheduler/scheduler.ts';
import { createQueues } from './services.ts';
import type { DeadLetterIndexes } from './share/dead-letter-index.ts';
import type { ShareService } from './share/service.ts';

declare module '../core/server/apis/context.ts' {
  interface FeatureContext {
    readonly shares: ShareService;
    readonly deadLetters: DeadLetterIndexes;
    readonly jobs: Pick<
      JobTracker,
      'hasOtherJobs' | 'update' | 'read' | 'settled' | 'claims' | 'untilWritesSettled' | 'isolated'
    >;
    readonly flows: {
      /** Whether a job for a queue that its caller may not write is rejected, or only reported to the bounded `logger`. */
      readonly isStrict: boolean;
      readonly logger: Logger;
      /** Carries the jobs of an adder to the owners of their queues. */
      readonly send: SendToNode;
    };
    readonly scheduler: Pick<Scheduler, 'produce' | 'stats' | 'list' | 'promote'>;
    readonly shareCoordinator: ShareCoordinator;
  }
}

export const QUEUES: Feature = {
  apis: QUEUE_APIS,
  produceSteps: QUEUE_STEPS,
  controller: { reviewer: () => new PriorityPlacement() },
  attach: createQueues,
};
