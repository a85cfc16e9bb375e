import { printable } from '../../core/platform/text/printable.ts';
import { command, commandGroup } from '../command.ts';
import { withConnection } from '../connection.ts';
import type { CommonOptions } from '../options.ts';
import { note, say, sayJson, table } from '../output.ts';

const PRINCIPAL = {
  type: 'string',
  describe: 'Principal, such as User:alice, User@staff:alice or User@staff:*',
} as const;

export const sessionsCommand = commandGroup(
  'sessions',
  'List and end the sessions of authenticated clients',
  [
    command('list [principal]', 'List the authenticated connections and open HTTP requests on all nodes', {
      parameters: { principal: PRINCIPAL },
      run: list,
    }),
    command(
      'end <principal>',
      'End the sessions of a principal, and revoke the tokens that it was issued so far',
      {
        parameters: { principal: { ...PRINCIPAL, demandOption: true } },
        examples: { 'Disconnect a user of the issuer staff': '$0 sessions end User@staff:alice' },
        run: end,
      },
    ),
  ],
);

function list({
  bootstrap,
  json,
  principal,
}: CommonOptions & { principal: string | undefined }): Promise<void> {
  return withConnection(bootstrap, async ({ admin }) => {
    const listed = await admin.listSessions({ principal });
    if (json) return sayJson(listed);
    const { sessions, count, unreachableNodeIds } = listed;
    const rows = sessions.map((each) => [
      each.principal,
      each.mechanism + (each.hasOldPassword ? ' (old password)' : ''),
      each.nodeId,
      each.protocol,
      each.address,
      each.clientId,
      new Date(each.startedAtMs).toISOString(),
    ]);
    say(table(['principal', 'mechanism', 'node', 'protocol', 'address', 'client id', 'since'], rows));
    if (count > sessions.length) note(`showing ${sessions.length} of ${count} sessions; specify a principal`);
    for (const id of unreachableNodeIds)
      note(`warning: node ${id} did not respond, so its sessions are missing`);
  });
}

function end({ bootstrap, json, principal }: CommonOptions & { principal: string }): Promise<void> {
  return withConnection(bootstrap, async ({ admin }) => {
    await admin.endSessions(principal);
    if (json) sayJson({ ended: principal });
    else
      say(
        `ended the sessions of ${printable(principal)}; a password, a certificate or a new token can authenticate again`,
      );
    if (!principal.startsWith('User:')) return;
    if (principal !== 'User:*')
      note('this does not cover the tokens of security.issuers, whose users are User@ISSUER:NAME');
    note('on nodes without edition 2027, a token without the claim iat stays valid');
  });
}
