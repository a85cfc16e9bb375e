/** Checks the job queues for the overview. Their code is loaded only if the cluster has a queue. */

import { Feed, pollIntervalFor } from '../feed.ts';
import { topics } from '../feeds.ts';
import { admin } from '../session.ts';
import type { Problem } from './problems.ts';

/** The leader of a queue's topic counts its jobs, and finding the queues reads one config of every topic. */
const COST = { queueTopic: 50, other: 10 };

export const queueCheck = new Feed(
  async (): Promise<Problem[]> => {
    const [{ queueProblems }, queues] = await Promise.all([
      import('../queues/figures.ts'),
      admin().describeQueues(),
    ]);
    return queueProblems(queues);
  },
  () =>
    3 *
    pollIntervalFor(
      (topics.value.peek() ?? []).reduce((sum, { queue }) => sum + COST[queue ? 'queueTopic' : 'other'], 0),
    ),
);
