import type { Argv } from 'yargs';
import { appFile, exitSoon, namedBootstrap } from '../app/load.ts';
import { type CommonOptions, example } from '../options.ts';

/** Defines the command `odradek apply FILE`. */
export function applyCommand(cli: Argv<CommonOptions>): Argv<CommonOptions> {
  return cli.command(
    'apply <file>',
    'Create or change the topics, queues, schedules and grants of an application',
    (command: Argv<CommonOptions>) =>
      appFile(command)
        .option('check', {
          type: 'boolean',
          describe:
            'Only show the plan; exit with status 3 if the cluster differs or a database is not ready',
        })
        .option('sql', {
          type: 'boolean',
          conflicts: ['check', 'adopt', 'prune', 'delete-data', 'move-keys', 'credentials'],
          describe: 'Only print the SQL that the database needs, without connecting',
        })
        .option('principal', {
          type: 'string',
          requiresArg: true,
          describe: 'Principal that runs the application; defaults to the last one, or else to User:NAME',
        })
        .option('issuer', {
          type: 'string',
          requiresArg: true,
          describe: "Issuer of the end users' tokens; defaults to the last one",
        })
        .option('credentials', {
          type: 'string',
          requiresArg: true,
          conflicts: 'check',
          describe: "Create the application's user if it is missing, and keep its password in this file",
        })
        .option('adopt', {
          type: 'boolean',
          describe: 'Take over existing resources that belong to no application',
        })
        .option('prune', { type: 'boolean', describe: 'Revoke the grants that only old instances need' })
        .option('delete-data', {
          type: 'boolean',
          describe: 'Permit settings that delete records; with --prune, also delete the undeclared parts',
        })
        .option('move-keys', { type: 'boolean', describe: 'Permit more partitions, which moves keys' })
        .example(example('$0 apply app.ts --check', 'Show what would change'))
        .example(example('$0 apply app.ts --prune --delete-data', 'Delete what is no longer declared')),
    async (options) => {
      const bootstrap = namedBootstrap(cli, options.bootstrap);
      await (await import('../app/apply.ts')).runApply({ ...options, bootstrap }).finally(exitSoon);
    },
  );
}
