/** Keeps the handles of `connect` from changing a topic or a queue that another application has applied. */

import { type Odradek, string } from '../client/node.ts';
import { bounded } from '../core/client/waiting.ts';
import { asError } from '../core/platform/as-error.ts';
import type { Guard } from '../queues/client/guard.ts';
import type { Mark } from './apply/mark.ts';
import { type Declaration, isExternal, stepsOf } from './declaration.ts';
import { AppError } from './errors.ts';

/** The default delivery timeout of a producer, so that a first write outlasts the same outages as a later one. */
const LIMIT = { timeoutMs: 120_000 };
/** Nothing is applied, or ACLs decide what the principal may change. */
const NO_MARKS = /^(UNKNOWN_TOPIC_OR_PARTITION|TOPIC_AUTHORIZATION_FAILED)$/;

/** The application of each topic. */
type Owners = ReadonlyMap<string, string>;

/** Returns the guard of each topic. They read the marks once, and again only after a rejection. */
export function ownerGuards(declaration: Declaration, client: Odradek): (topic: string) => Guard {
  const application = declaration.options.name;
  const topics = stepsOf(declaration, 'topic', 'queue').flatMap((step) =>
    isExternal(step) ? [] : step.name,
  );
  let reading: Promise<Owners> | undefined;
  return (topic) => {
    let isAllowed = false;
    let checking: Promise<void> | undefined;
    const check = async (): Promise<void> => {
      try {
        reading ??= readOwners(client, application, topics);
        const owner = (await reading).get(topic) ?? application;
        isAllowed = owner === application;
        if (!isAllowed)
          throw new AppError(
            'NOT_APPLIED',
            `${topic} belongs to the application ${owner}, not to ${application}. Give each environment its own prefix in defineApp`,
          );
      } finally {
        checking = undefined;
        if (!isAllowed) reading = undefined;
      }
    };
    return () => {
      if (!isAllowed) checking ??= check();
      return checking;
    };
  };
}

async function readOwners(
  client: Odradek,
  application: string,
  topics: string[],
  mayRetry = true,
): Promise<Owners> {
  // Importing a declaration loads nothing of `apply`.
  const { MARKS_TOPIC, parseMark } = await import('./apply/mark.ts');
  try {
    // Unlike a lookup, a description does not make a development node create the topic.
    await client.admin(LIMIT).describeTopics([MARKS_TOPIC]);
    const own = await client.get(MARKS_TOPIC, application, { ...LIMIT, value: string });
    const owners = ownersIn(own ? [own.value] : [], parseMark);
    if (topics.every((topic) => owners.has(topic))) return owners;
    const table = client.table(MARKS_TOPIC, { value: string });
    try {
      await bounded(client.internalCluster(), LIMIT, (limit) => table.untilReady(limit));
      return ownersIn(
        [...table].map(([, text]) => text),
        parseMark,
      );
    } finally {
      table.close();
    }
  } catch (error) {
    const { code } = Object(error);
    // A client that is closing has closed the table, but still flushes the writes that wait for it.
    if (code === 'CLOSED' && mayRetry) return readOwners(client, application, topics, false);
    if (code === 'TIMED_OUT' || code === 'CLOSED') throw error;
    // If the cause also affects the write, the write reports it with its own advice.
    if (!NO_MARKS.test(code))
      client
        .internalCluster()
        .warnOnce(`The owners of ${application}'s topics are not checked: ${asError(error).message}`);
    return new Map();
  }
}

function ownersIn(records: readonly string[], parseMark: (text: string) => Mark): Owners {
  return new Map(
    records.flatMap((text) => {
      try {
        const { name, parts } = parseMark(text);
        return parts.flatMap(({ kind, topic }) =>
          topic && kind !== 'external' ? [[topic, name] as const] : [],
        );
      } catch {
        // This is the lock of `apply`, or a record that `apply` reports.
        return [];
      }
    }),
  );
}
