import { randomBytes } from 'node:crypto';
import { createInterface } from 'node:readline';
import { printable } from '../../core/platform/text/printable.ts';
import { describeUser, warnAfterRemoval, warnAfterSet } from '../access-warnings.ts';
import { command, commandGroup } from '../command.ts';
import { withConnection } from '../connection.ts';
import { type CommonOptions, flag, required } from '../options.ts';
import { note, say, sayJson, table } from '../output.ts';
import { UsageError } from '../run.ts';

interface UserOptions extends CommonOptions {
  readonly name: string;
}

interface PasswordOptions extends UserOptions {
  readonly passwordStdin: boolean;
}

const PASSWORD_BYTES = 18;

const userArgument = required('User name, such as alice');

const passwordParameters = {
  name: userArgument,
  'password-stdin': flag('Read the password from the first line of standard input'),
};

export const usersCommand = commandGroup('users', 'Manage users and passwords for SASL authentication', [
  command('list', 'List the users', { run: list }),
  command('set <name>', 'Create a user or change a password; by default, generates and prints a password', {
    parameters: passwordParameters,
    examples: { 'Generate and print a new password for alice': '$0 users set alice' },
    run: (options: PasswordOptions) => set(options, false),
  }),
  command('rotate <name>', 'Add a second password; the old one stays valid until "users revoke"', {
    parameters: passwordParameters,
    run: (options: PasswordOptions) => set(options, true),
  }),
  command('revoke <name>', 'Revoke the old password of a rotation, and end its sessions', {
    parameters: { name: userArgument, new: flag('Revoke the new password instead') },
    run: revoke,
  }),
  command('remove <name>', 'Remove a user, and end its sessions', {
    parameters: { name: userArgument },
    run: remove,
  }),
]);

function list({ bootstrap, json }: CommonOptions): Promise<void> {
  return withConnection(bootstrap, async ({ admin }) => {
    const users = await admin.listUsers();
    if (json) sayJson(users);
    else
      say(
        table(
          ['user', 'mechanisms'],
          users.map(({ user, mechanisms }) => [user, mechanisms.join(', ')]),
        ),
      );
  });
}

async function set(options: PasswordOptions, keepsOld: boolean): Promise<void> {
  const { bootstrap, json, name, passwordStdin } = options;
  const password = passwordStdin ? await firstLine() : randomBytes(PASSWORD_BYTES).toString('base64url');
  await withConnection(bootstrap, async ({ admin, client }) => {
    const before = keepsOld ? undefined : await describeUser({ client }, name);
    await (keepsOld ? admin.addPassword(name, password) : admin.setPassword(name, password));
    if (before) warnAfterSet(name, before);
    if (keepsOld) note(`the old password stays valid until "odradek users revoke ${printable(name)}"`);
    const generated = passwordStdin ? {} : { password };
    if (json) sayJson({ user: name, ...generated });
    else
      say(
        passwordStdin
          ? `set the password of ${printable(name)}`
          : `the password of ${printable(name)}: ${password}`,
      );
  });
}

function revoke({ bootstrap, json, name, new: isNew }: UserOptions & { new: boolean }): Promise<void> {
  return withConnection(bootstrap, async ({ admin }) => {
    const revoked = isNew ? 'new' : 'old';
    await admin.revokePassword(name, revoked);
    if (json) sayJson({ user: name, revoked });
    else say(`revoked the ${revoked} password of ${printable(name)}`);
  });
}

function remove({ bootstrap, json, name }: UserOptions): Promise<void> {
  return withConnection(bootstrap, async ({ admin, client }) => {
    const before = await describeUser({ client }, name);
    await admin.deleteUser(name);
    if (json) sayJson({ removed: name });
    else say(`removed ${printable(name)}`);
    if (before) warnAfterRemoval(name, before);
  });
}

async function firstLine(): Promise<string> {
  for await (const line of createInterface({ input: process.stdin })) if (line !== '') return line;
  throw new UsageError('--password-stdin found no password on standard input');
}
