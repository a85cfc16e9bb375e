import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { consoleSessionFields } from '../../../protocol/messages/console-sessions.ts';
import { string, struct } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { type FieldsOf, section } from '../section.ts';

const since = FEATURE_LEVEL.sessions;

const records = {
  ConsoleSession: { id: 225, since, fields: struct(consoleSessionFields) },
  RemoveConsoleSession: { id: 226, since, fields: struct({ username: string() }) },
};

export type ConsoleSession = FieldsOf<typeof records, 'ConsoleSession'>;

/** The sessions of the console, by SCRAM user name. Neither a restore nor a standby takes them over. */
export const consoleSessions = section({
  empty: { consoleSessions: persistentMap() as PersistentMap<string, ConsoleSession> },
  records,
  apply: {
    ConsoleSession: ({ consoleSessions }, { type, ...session }) => ({
      consoleSessions: consoleSessions.set(session.username, session),
    }),
    RemoveConsoleSession: ({ consoleSessions }, { username }) => ({
      consoleSessions: consoleSessions.delete(username),
    }),
  },
  *recordsOf({ consoleSessions }) {
    for (const [, session] of inOrder(consoleSessions)) yield { type: 'ConsoleSession', ...session };
  },
});
