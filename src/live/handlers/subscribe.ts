import { GrantCredit, Subscribe, Unsubscribe } from '../../core/protocol/messages/subscribe.ts';
import { serves } from '../../core/server/apis/serves.ts';

/** Opens a push subscription, whichever nodes lead its partitions. */
export const subscribe = serves(Subscribe, ({ subscribers }, request, from) =>
  subscribers.subscribe(from, request),
);

export const grantCredit = serves(GrantCredit, ({ subscribers }, { subscriptionId, creditBytes }, from) => {
  subscribers.find(from, subscriptionId)?.grant(creditBytes);
  return undefined;
});

export const unsubscribe = serves(Unsubscribe, ({ subscribers }, { subscriptionId }, from) => {
  subscribers.find(from, subscriptionId)?.close();
  return undefined;
});
