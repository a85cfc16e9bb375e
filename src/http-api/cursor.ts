/** A reader's position in all of its partitions, as text that needs no escaping in a URL or an event id. */

import type { Position } from '../subscriptions/delivery.ts';
import { badRequest } from './errors.ts';

/** A cursor must fit into the 8 kB that common proxies allow for a request header. */
export const CURSOR_PARTITIONS_MAX = 400;

export interface Cursor {
  /** Keeps a reader from resuming in a recreated topic. */
  readonly topicId: string;
  readonly positions: ReadonlyMap<number, Position>;
}

export function cursorText({ topicId, positions }: Cursor): string {
  let text = topicId;
  for (const [partition, { offset, leaderEpoch }] of positions)
    text += `~${partition}.${offset}.${leaderEpoch}`;
  return text;
}

export function parseCursor(text: string): Cursor {
  const [topicId = '', ...entries] = text.split('~');
  const positions = new Map<number, Position>();
  for (const entry of entries) {
    const match = /^(\d{1,9})\.(\d{1,15})\.(-1|\d{1,9})$/.exec(entry);
    if (match) positions.set(Number(match[1]), { offset: Number(match[2]), leaderEpoch: Number(match[3]) });
  }
  if (!/^[\w-]{22,36}$/.test(topicId) || entries.length === 0 || positions.size < entries.length)
    throw badRequest('the cursor or Last-Event-ID is malformed; send it exactly as you received it');
  return { topicId, positions };
}
