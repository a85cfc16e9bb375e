/** Warns where access differs from what a command suggests. Nodes of earlier releases cannot be asked. */

import type { NewAclEntry } from '../client/node.ts';
import { printable } from '../core/platform/text/printable.ts';
import { SCRAM_MECHANISMS } from '../core/protocol/access/scram.ts';
import type { ResponseOf } from '../core/protocol/api.ts';
import type { DescribeUser } from '../core/protocol/messages/sessions.ts';
import type { Connection } from './connection.ts';
import { note } from './output.ts';

type User = ResponseOf<typeof DescribeUser>;

const warn = (text: string) => note(`warning: ${printable(text)}`);

export async function warnOfUnmatched(
  { client }: Pick<Connection, 'client'>,
  entries: readonly NewAclEntry[],
): Promise<void> {
  const { unmatchedAcls } = await import('../core/client/admin/sessions.ts');
  for (const warning of await unmatchedAcls(client.internalCluster(), entries).catch(() => [])) warn(warning);
}

/** Call it before a change, which may end the caller's own session. */
export async function describeUser(
  { client }: Pick<Connection, 'client'>,
  user: string,
): Promise<User | undefined> {
  const messages = await import('../core/protocol/messages/sessions.ts');
  return client
    .internalCluster()
    .sendHedged(messages.DescribeUser, { user })
    .catch(() => undefined);
}

const rightsText = (name: string, { grants, quotas }: User): string =>
  [
    ...(grants > 0 ? [`grants ("odradek acls list --principal User:${name}")`] : []),
    ...(quotas > 0 ? ['quotas ("odradek quotas list")'] : []),
  ].join(' and ');

export function warnAfterSet(name: string, before: User): void {
  if (before.credentials.length === 0) {
    if (before.isSuperUser)
      warn(`the new user ${name} is a super user, because security.superUsers lists it`);
    if (before.grants + before.quotas > 0)
      warn(`the new user ${name} already has ${rightsText(name, before)}`);
  } else if (!before.endsReplacedSessions)
    warn(
      `sessions of the old password stay open; end them with "odradek sessions end User:${name}", or adopt edition 2027 on the nodes. Below feature level 24, remove the user instead`,
    );
  if (before.isRotating) warn('this replaced both passwords of the rotation');
  if (before.credentials.some(({ mechanism }) => mechanism === SCRAM_MECHANISMS['SCRAM-SHA-512'].number))
    warn(
      'the password for SCRAM-SHA-512 is still valid; "odradek users rotate" and "odradek users revoke" replace it too',
    );
}

export function warnAfterRemoval(name: string, before: User): void {
  if (before.isSuperUser)
    warn(`remove User:${name} from security.superUsers, or a new user of that name will be a super user`);
  if (before.grants + before.quotas === 0) return;
  if (before.removesGrants) note('removed its grants and quotas too');
  else
    warn(
      `a new user named ${name} would inherit its ${rightsText(name, before)}; remove them, unless a certificate has that name or security.allowEveryoneIfNoAclFound would open their resources`,
    );
}
