/** A member's subscription: a list of topic names and an optional pattern. */

import type { ConsumerGroupHeartbeatRequest } from '../../../protocol/messages/consumer-group-heartbeat.ts';
import { JOIN_EPOCH } from '../validate.ts';

export interface Subscription {
  readonly subscribedTopicNames: readonly string[];
  /** A pattern that matches additional topic names. */
  readonly subscribedTopicRegex: string | null;
}

/**
 * Returns a member's subscription after a heartbeat. The joining heartbeat carries the full subscription.
 * Later heartbeats omit unchanged fields, and send an empty string to clear the topic pattern.
 */
export function subscriptionOf(
  request: ConsumerGroupHeartbeatRequest,
  known: Subscription | undefined,
): Subscription {
  const { subscribedTopicNames: names, subscribedTopicRegex: pattern } = request;
  const before = request.memberEpoch === JOIN_EPOCH ? undefined : known;
  return {
    subscribedTopicNames: names ? [...new Set(names)].sort() : (before?.subscribedTopicNames ?? []),
    subscribedTopicRegex: (pattern ?? before?.subscribedTopicRegex) || null,
  };
}

export const sameSubscription = (a: Subscription, b: Subscription): boolean =>
  a.subscribedTopicRegex === b.subscribedTopicRegex &&
  a.subscribedTopicNames.join() === b.subscribedTopicNames.join();
