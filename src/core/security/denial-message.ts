/** Words the message of a denial. It depends only on the request and the ACLs, so it never reveals what exists. */

import { shellWord } from '../platform/text/shell-word.ts';
import { type Operation, type Resource, WILDCARD } from '../protocol/access/access.ts';
import { SOME_TOPIC } from '../protocol/access/denials.ts';

export interface Denied {
  readonly principal: string;
  readonly operation: Operation;
  readonly resource: Resource;
  /** Undefined if the caller may not know the name, or if the message is for several resources. */
  readonly name: string | undefined;
  /** `keys`: the principal has the permission for some record keys. `deny`: an entry forbids the operation. */
  readonly cause?: 'keys' | 'deny' | undefined;
  /** True if the principal's issuer is limited to end users. */
  readonly isEndUser?: boolean | undefined;
  /** Follows the resource in the sentence. */
  readonly detail?: string | undefined;
}

const NAME_CHARS_MAX = 255;
const NOUNS: Readonly<Record<Resource, string>> = {
  topic: 'topic',
  group: 'group',
  cluster: 'cluster',
  transactionalId: 'transactional id',
};
const VERBS: Readonly<Partial<Record<Operation, string>>> = {
  describeConfigs: 'describe the configs of',
  alterConfigs: 'alter the configs of',
  idempotentWrite: 'write idempotently to',
  clusterAction: 'act as a node of',
};

/** A terminal or a log would alter such characters, so the pasted command would name something else. */
const isPasteable = (text: string): boolean =>
  text.length <= NAME_CHARS_MAX && /^[^\p{C}\u2028\u2029]+$/u.test(text);

const quoted = (text: string): string =>
  JSON.stringify(text.slice(0, NAME_CHARS_MAX)) + (text.length > NAME_CHARS_MAX ? '...' : '');

/** Returns the command that allows exactly this operation, if there is one. In an ACL, the name `*` means all. */
function commandOf({ principal, operation, resource, name }: Denied): string | undefined {
  if (principal === `User:${WILDCARD}` || !isPasteable(principal)) return undefined;
  const allow = `odradek acls allow ${shellWord(principal)} ${operation}`;
  if (name === undefined)
    return resource === 'topic' && (operation === 'read' || operation === 'write')
      ? `${allow} --topic ${SOME_TOPIC}`
      : undefined;
  if (name === WILDCARD || !isPasteable(name)) return undefined;
  const target =
    resource === 'cluster' ? '--cluster' : `--${NOUNS[resource].replace(' ', '-')} ${shellWord(name)}`;
  return `${allow} ${target}`;
}

/** The command comes last, so that it can be copied up to the end of the line. */
export function denialMessage(denied: Denied): string {
  const { principal, operation, resource, name, cause, detail = '' } = denied;
  const noun = NOUNS[resource];
  const what =
    resource === 'cluster' ? 'the cluster' : name === undefined ? `a ${noun}` : `the ${noun} ${quoted(name)}`;
  const who = isPasteable(principal) ? principal : quoted(principal);
  const verb = VERBS[operation] ?? operation;
  const problem = `${who} may ${cause === 'keys' ? `${verb} only some keys of` : `not ${verb}`} ${what}${detail}`;
  if (operation === 'clusterAction') return problem;
  if (cause === 'deny')
    return `${problem}; a deny entry forbids it; to find that entry, run: odradek acls list`;
  if (denied.isEndUser)
    return `${problem}; its issuer is limited to end users, so only entries with --keys apply`;
  const command = commandOf(denied);
  return command ? `${problem}; to allow ${cause === 'keys' ? 'all keys' : 'it'}, run: ${command}` : problem;
}
