/** Opens a queue for the views of its page, and finds out what the user may change. */

import { useEffect, useMemo, useRef } from 'preact/hooks';
import type { Queue, QueueDescription } from '../../client/index.ts';
import { bytes } from '../../core/client/serde.ts';
import { type QueueTopicNames, queueTopicNames } from '../../queues/client/names.ts';
import { Feed, useFeeds } from '../feed.ts';
import { topics } from '../feeds.ts';
import { allows } from '../permissions.ts';
import { admin, theClient } from '../session.ts';

export interface QueueAccess {
  /** The queue with undecoded values, because the console does not know the application's serde. */
  readonly jobs: Queue<Uint8Array, Uint8Array>;
  /** Returns whether the user may write to the queue's main topic and to these others. */
  mayWrite(...roles: (keyof QueueTopicNames)[]): boolean;
}

/** The props of a queue's tabs and dialogs. */
export interface TabProps extends QueueAccess {
  readonly queue: QueueDescription;
  /** Loads the queue's counts again. */
  changed(): Promise<void>;
}

/** Returns undefined for a name that no queue can have. */
export function useQueueAccess(name: string): QueueAccess | undefined {
  const jobs = useMemo(() => open(name), [name]);
  useEffect(() => () => void jobs?.close(), [jobs]);
  const own = (topics.value.value ?? []).filter(({ queue }) => queue === name).map((topic) => topic.name);
  const feed = useMemo(
    () =>
      new Feed(
        () => admin().describeTopics([...new Set([name, ...own])], { includeAuthorizedOperations: true }),
        30_000,
      ),
    [name, own.join()],
  );
  useFeeds(feed);
  // A new topic of the queue replaces the feed. Keep the last answer while it loads, or open dialogs would close.
  const known = useRef(feed.value.value);
  known.current = feed.value.value ?? known.current;
  const described = (topic: string) => known.current?.find((each) => each.name === topic);
  // For a topic that does not exist yet, enforcement is left to the node.
  const mayWrite: QueueAccess['mayWrite'] = (...roles) =>
    allows(described(name), 'write') &&
    roles.every((role) => allows(described(queueTopicNames(name)[role]) ?? {}, 'write'));
  return jobs && { jobs, mayWrite };
}

function open(name: string): QueueAccess['jobs'] | undefined {
  try {
    return theClient().queue(name, { value: bytes, result: bytes });
  } catch {
    // The page reports the invalid name.
    return undefined;
  }
}
