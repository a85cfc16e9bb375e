import { randomBytes } from 'node:crypto';
import { createInterface } from 'node:readline';
import type { Argv } from 'yargs';
import { printable } from '../../platform/text/printable.ts';
import { withConnection } from '../connection.ts';
import { type CommonOptions, example } from '../options.ts';
import { say, sayJson, table } from '../output.ts';
import { UsageError } from '../run.ts';

interface UserOptions extends CommonOptions {
  readonly name: string;
}

const PASSWORD_BYTES = 18;

/** Defines the commands `odradek users list|set|remove`. */
export function usersCommand(cli: Argv<CommonOptions>): Argv<CommonOptions> {
  return cli.command('users', 'Manage users and passwords for SASL authentication', (users) =>
    users
      .command('list', 'List the users', (command: Argv<CommonOptions>) => command, list)
      .command(
        'set <name>',
        'Create a user or change a password; by default, generates and prints a password',
        (command: Argv<CommonOptions>) =>
          named(command)
            .option('password-stdin', {
              type: 'boolean',
              default: false,
              describe: 'Read the password from the first line of standard input',
            })
            .example(example('$0 users set alice', 'Generate and print a new password for alice')),
        set,
      )
      .command(
        'remove <name>',
        'Remove a user; authenticated connections stay open',
        (command: Argv<CommonOptions>) => named(command),
        remove,
      )
      .demandCommand(1, 'Specify a subcommand: list, set or remove'),
  );
}

const named = (command: Argv<CommonOptions>) =>
  command.positional('name', { type: 'string', demandOption: true, describe: 'User name, such as alice' });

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

async function set(options: UserOptions & { readonly passwordStdin: boolean }): Promise<void> {
  const { bootstrap, json, name, passwordStdin } = options;
  const password = passwordStdin ? await firstLine() : randomBytes(PASSWORD_BYTES).toString('base64url');
  await withConnection(bootstrap, async ({ admin }) => {
    await admin.setPassword(name, password);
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

function remove({ bootstrap, json, name }: UserOptions): Promise<void> {
  return withConnection(bootstrap, async ({ admin }) => {
    await admin.deleteUser(name);
    if (json) sayJson({ removed: name });
    else say(`removed ${printable(name)}`);
  });
}

async function firstLine(): Promise<string> {
  for await (const line of createInterface({ input: process.stdin })) if (line !== '') return line;
  throw new UsageError('--password-stdin found no password on standard input');
}
