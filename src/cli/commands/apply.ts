import { appFile, exitSoon, namedBootstrap } from '../app/load.ts';
import { command } from '../command.ts';
import { optionalFlag } from '../options.ts';

export const applyCommand = command(
  'apply <file>',
  'Create or change the topics, queues, schedules and grants of an application',
  {
    parameters: {
      file: appFile,
      check: optionalFlag(
        'Only show the plan; exit with status 3 if the cluster differs or a database is not ready',
      ),
      sql: {
        ...optionalFlag('Only print the SQL that the database needs, without connecting'),
        conflicts: ['check', 'adopt', 'prune', 'delete-data', 'move-keys', 'credentials'],
      },
      principal: {
        type: 'string',
        requiresArg: true,
        describe: 'Principal that runs the application; defaults to the last one, or else to User:NAME',
      },
      issuer: {
        type: 'string',
        requiresArg: true,
        describe: "Issuer of the end users' tokens; defaults to the last one",
      },
      credentials: {
        type: 'string',
        requiresArg: true,
        conflicts: 'check',
        describe: "Create the application's user if it is missing, and keep its password in this file",
      },
      adopt: optionalFlag('Take over existing resources that belong to no application'),
      prune: optionalFlag('Revoke the grants that only old instances need'),
      'delete-data': optionalFlag(
        'Permit settings that delete records; with --prune, also delete the undeclared parts',
      ),
      'move-keys': optionalFlag('Permit more partitions, which moves keys'),
    },
    examples: {
      'Show what would change': '$0 apply app.ts --check',
      'Delete what is no longer declared': '$0 apply app.ts --prune --delete-data',
    },
    run: async (options, cli) => {
      const bootstrap = namedBootstrap(cli, options.bootstrap);
      await (await import('../app/apply.ts')).runApply({ ...options, bootstrap }).finally(exitSoon);
    },
  },
);
