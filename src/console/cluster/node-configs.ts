import { queryBrokers, versionOf } from '../../core/client/admin/health/cluster-health.ts';
import {
  clockOf,
  differingSettingsIn,
  disagreementsOf,
} from '../../core/client/admin/health/disagreements.ts';
import { OVERDUE_ERASURES } from '../../core/protocol/messages/describe-configs.ts';
import { Feed } from '../feed.ts';
import { admin } from '../session.ts';
import type { Problem } from './problems.ts';

/** The broker configs of each node that responds. */
export const nodeConfigs = new Feed(async () => {
  const cluster = await admin().describeCluster();
  return queryBrokers(admin(), cluster, (quick, broker) => quick.describeConfigs({ broker }));
}, 15_000);

/** Returns the version that a node runs, once it is known. */
export const nodeVersion = (id: number): string | undefined => versionOf(nodeConfigs.value.value?.get(id));

/** Lists the wrong clocks, and the settings on which the nodes differ. */
export function disagreementProblems(): Problem[] {
  const configs = [...(nodeConfigs.value.value ?? [])];
  return disagreementsOf({
    brokers: configs.map(([id, own]) => ({ id, ...clockOf(own) })),
    differingSettings: differingSettingsIn(configs.map(([, own]) => own)),
  }).map((disagreement) => ({ level: 'warning', ...disagreement }));
}

/** Lists the nodes that hold deleted data beyond `erasureDeadlineMs`. */
export function erasureProblems(): Problem[] {
  return [...(nodeConfigs.value.value ?? [])].flatMap(([id, own]) => {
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
}
