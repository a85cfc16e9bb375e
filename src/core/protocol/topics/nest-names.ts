/** The names of the NestJS transport's topics and queues, which the role `nest` must derive in the same way. */

import { murmur2 } from '../keys/murmur2.ts';

/** A pattern that is not a valid topic name, such as `{ cmd: 'sum' }`, gets a hash that keeps it distinct. */
export function topicOf(pattern: string): string {
  if (/^[a-z\d][\w.-]{0,199}$/i.test(pattern)) return pattern;
  const words = pattern.slice(0, 150).match(/[a-z\d]+/gi) ?? [];
  return [...words, (murmur2(new TextEncoder().encode(pattern)) >>> 0).toString(16)].join('-');
}

export const REQUESTS_SUFFIX = '.requests';
export const requestsOf = (pattern: string): string => topicOf(pattern) + REQUESTS_SUFFIX;
export const inboxOf = (group: string): string => `${topicOf(group)}.inbox`;
export const deadEventsOf = (group: string): string => `${topicOf(group)}.dead-events`;
