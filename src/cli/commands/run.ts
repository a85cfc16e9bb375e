import { appFile, namedBootstrap } from '../app/load.ts';
import { command } from '../command.ts';
import { endpointOptions } from '../connector.ts';
import { int, repeated } from '../options.ts';

export const runCommand = command(
  'run <file>',
  'Run the workers, views and connectors of an application, until Ctrl-C',
  {
    parameters: {
      file: appFile,
      ...endpointOptions,
      only: {
        ...repeated('Run only these parts, separated by commas: workers, views, sinks, source or a name'),
        coerce: (lists: string[]) => lists.flatMap((list) => list.split(',').map((part) => part.trim())),
      },
      'shutdown-timeout-ms': {
        ...int('Time limit of a graceful shutdown; unfinished jobs are delivered again', 1, 2 ** 31 - 1),
        // Kubernetes kills a process 30 s after SIGTERM.
        default: 25_000,
      },
    },
    examples: {
      'Run all parts, with a health check': '$0 run app.ts --metrics-port 9400',
      'Run more workers in another process': '$0 run app.ts --only workers',
    },
    run: async (options, cli) => {
      const bootstrap = namedBootstrap(cli, options.bootstrap);
      await (await import('../app/serve.ts')).serve({ ...options, bootstrap });
    },
  },
);
