/** What live data adds to a node: push subscriptions and key lookups. */

import { isOutOfTouch } from '../core/cluster/metadata/sections/brokers.ts';
import type { Attached, Feature, NodeParts } from '../core/server/feature.ts';
import { KeyLookups } from './handlers/key-lookups.ts';
import { lookupKeys } from './handlers/lookup-keys.ts';
import * as subscriptionApis from './handlers/subscribe.ts';
import { Subscribers } from './handlers/subscribers.ts';
import { EndUserStatuses } from './subscriptions/end-user-statuses.ts';
import { SubscriptionService } from './subscriptions/service.ts';

declare module '../core/server/apis/context.ts' {
  interface FeatureContext {
    readonly subscribers: Pick<Subscribers, 'subscribe' | 'open' | 'find'>;
    readonly keyLookups: Pick<KeyLookups, 'serve'>;
  }
}

const LEADER_TIMEOUT_MS = 5000;

/** Live data requires queues, because subscriptions and lookups also serve the statuses of jobs. */
export const LIVE_DATA: Feature = { apis: [...Object.values(subscriptionApis), lookupKeys], attach };

function attach(node: NodeParts): Attached {
  const { config, settings, store, lifecycle, sender, catchUp, replicas, context } = node;
  const { nodeId, limits } = config;
  const { access, authenticator, audit, endUsers, jobs } = context;
  const ports = node.ports('requests');
  const image = () => store.image;
  const statuses = new EndUserStatuses(() => settings.config.jobErrorsForEndUsers, ports.logger);
  const leaders = () => sender.leaders('subscriptions', LEADER_TIMEOUT_MS);
  const service = new SubscriptionService({
    ...ports,
    image,
    limits,
    slabs: node.logs.slabs,
    isFenced: () => lifecycle.fenced || isOutOfTouch(image().broker(nodeId)?.degradation),
    leaders: leaders(),
  });
  const common = { ...ports, access, statuses, quota: node.throttle, endUsers, catchUp, limits, image };
  const subscribers = new Subscribers({ ...common, service, authenticator, audit });
  const keyLookups = new KeyLookups({ ...common, nodeId, replicas, jobs, leaders: leaders() });
  return {
    context: { subscribers, keyLookups },
    clientServices: [subscribers],
    onAuthenticated: (from) => subscribers.onAuthenticated(from),
  };
}
