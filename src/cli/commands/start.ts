import type { Argv } from 'yargs';
import { configOptions } from '../node-config.ts';
import { startNode } from '../start-node.ts';

/** `odradek start` runs a node in this process until SIGTERM or SIGINT. */
export function startCommand(cli: Argv): Argv {
  return cli.command(
    'start',
    'Run a node until SIGTERM or Ctrl-C',
    (command) =>
      configOptions(command).option('pretty', {
        type: 'boolean',
        default: false,
        describe: 'Print human-readable log lines instead of JSON',
      }),
    (options) => startNode(options),
  );
}
