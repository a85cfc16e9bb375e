import type { TopicDescription } from '../../client/index.ts';
import type { Operation } from '../../core/protocol/access/access.ts';

/** The props of each tab on a topic's page. */
export interface TabProps {
  readonly topic: TopicDescription;
  /** Returns whether the user may perform an operation on the topic. */
  readonly may: (operation: Operation) => boolean;
}
