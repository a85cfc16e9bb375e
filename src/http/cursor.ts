/**
 * A reader's position in all of its partitions, as text that needs no escaping in a URL or an event id. The text has
 * the topic id, optionally the name of a stored checkpoint, and the positions that differ from that checkpoint.
 */

import type { Position } from '../live/subscriptions/delivery.ts';
import { badRequest } from './errors.ts';

/** A cursor must fit into the 8 kB that common proxies allow for a request header. */
export const CURSOR_PARTITIONS_MAX = 400;
/** Ends the id of the event that reports expired credentials, so that the node reports them only once. */
export const EXPIRED_MARK = '~expired';

export interface Cursor {
  /** Keeps a reader from resuming in a recreated topic. */
  readonly topicId: string;
  readonly checkpoint?: string | undefined;
  readonly positions: ReadonlyMap<number, Position>;
}

export function cursorText({ topicId, checkpoint, positions }: Cursor): string {
  let text = checkpoint === undefined ? topicId : `${topicId}~_${checkpoint}`;
  for (const [partition, { offset, leaderEpoch }] of positions)
    text += `~${partition}.${offset}.${leaderEpoch}`;
  return text;
}

export function parseCursor(text: string): Cursor {
  const unmarked = text.endsWith(EXPIRED_MARK) ? text.slice(0, -EXPIRED_MARK.length) : text;
  const [topicId = '', ...entries] = unmarked.split('~');
  const checkpoint = /^_\d{1,15}\.[\w-]{16}$/.test(entries[0] ?? '') ? entries.shift()?.slice(1) : undefined;
  const positions = new Map<number, Position>();
  for (const entry of entries) {
    const match = /^(\d{1,9})\.(\d{1,15})\.(-1|\d{1,9})$/.exec(entry);
    if (match) positions.set(Number(match[1]), { offset: Number(match[2]), leaderEpoch: Number(match[3]) });
  }
  const isEmpty = entries.length === 0 && checkpoint === undefined;
  if (!/^[\w-]{22,36}$/.test(topicId) || isEmpty || positions.size < entries.length)
    throw badRequest('the cursor or Last-Event-ID is malformed; send it exactly as you received it');
  return { topicId, checkpoint, positions };
}
