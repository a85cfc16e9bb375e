import { queryBrokers } from '../../client/admin/health/cluster-health.ts';
import { OVERDUE_ERASURES } from '../../protocol/messages/describe-configs.ts';
import { Feed } from '../feed.ts';
import { admin } from '../session.ts';
import type { Problem } from './problems.ts';

/** Asks each node whether it holds deleted data beyond `erasureDeadlineMs`. */
export const erasureCheck = new Feed(async (): Promise<Problem[]> => {
  const cluster = await admin().describeCluster();
  const configs = await queryBrokers(admin(), cluster, (quick, broker) => quick.describeConfigs({ broker }));
  return [...configs].flatMap(([id, own]) => {
    const reasons = own.find(({ name }) => name === OVERDUE_ERASURES)?.value;
    return reasons
      ? [
          {
            level: 'warning',
            what: `Node ${id} has missed its erasure deadline`,
            next: reasons.replaceAll('\n', '. '),
          },
        ]
      : [];
  });
}, 15_000);
