import type { Argv } from 'yargs';
import { appFile, namedBootstrap } from '../app/load.ts';
import { endpointOptions } from '../connector.ts';
import { type CommonOptions, example, integer, NUMERIC } from '../options.ts';

/** Defines the command `odradek run FILE`. */
export function runCommand(cli: Argv<CommonOptions>): Argv<CommonOptions> {
  return cli.command(
    'run <file>',
    'Run the workers, views and connectors of an application, until Ctrl-C',
    (command: Argv<CommonOptions>) =>
      endpointOptions(appFile(command))
        .option('only', {
          type: 'string',
          array: true,
          nargs: 1,
          coerce: (lists: string[]) => lists.flatMap((list) => list.split(',').map((part) => part.trim())),
          describe: 'Run only these parts, separated by commas: workers, views, sinks, source or a name',
        })
        .option('shutdown-timeout-ms', {
          ...NUMERIC,
          nargs: 1,
          // Kubernetes kills a process 30 s after SIGTERM.
          default: 25_000,
          coerce: integer('--shutdown-timeout-ms', 1, 2 ** 31 - 1),
          describe: 'Time limit of a graceful shutdown; unfinished jobs are delivered again',
        })
        .example(example('$0 run app.ts --metrics-port 9400', 'Run all parts, with a health check'))
        .example(example('$0 run app.ts --only workers', 'Run more workers in another process')),
    async (options) => {
      const bootstrap = namedBootstrap(cli, options.bootstrap);
      await (await import('../app/serve.ts')).serve({ ...options, bootstrap });
    },
  );
}
