import type { Argv } from 'yargs';
import { type CommonOptions, example, integer, NUMERIC } from '../options.ts';
import { actions, nodeId, REPLICAS_MAX, withOperationOptions } from './reassignments.ts';

const DEFAULT_RATE = "the node's current limit, or 100";

const count = (name: string, describe: string) =>
  ({ ...NUMERIC, nargs: 1, coerce: integer(name, 1, REPLICAS_MAX), describe }) as const;

/** Defines the commands `odradek cluster scale|remove|status|cancel`. */
export function scaleCommands(cluster: Argv<CommonOptions>): Argv<CommonOptions> {
  return cluster
    .command(
      'scale',
      'After adding nodes: set the voters, replicas and defaults for the new size, and rebalance',
      (command: Argv<CommonOptions>) =>
        withOperationOptions(command, DEFAULT_RATE)
          .option(
            'replication-factor',
            count(
              '--replication-factor',
              'Replicas of all topics (default: at least 3, if there are 3 machines)',
            ),
          )
          .option(
            'min-insync-replicas',
            count(
              '--min-insync-replicas',
              'min.insync.replicas of all topics (default: at least 2 of 3 replicas)',
            ),
          )
          .option(
            'voters',
            count('--voters', 'Number of voters (default: 3 with at least 3 machines, 5 with at least 5)'),
          )
          .example(example('$0 cluster scale --dry-run', 'Preview the plan'))
          .example(example('$0 cluster scale --throttle 50', 'Start or resume, at up to 50 MiB/s per node')),
      async (options) => (await actions()).scaleCluster(options),
    )
    .command(
      'remove <nodes..>',
      'Remove running or dead nodes: drain them, replace them as voters, and unregister them',
      (command: Argv<CommonOptions>) =>
        withOperationOptions(command, DEFAULT_RATE)
          .positional('nodes', {
            type: 'string',
            array: true,
            demandOption: true,
            coerce: (ids: string[]) => [...new Set(ids.map(nodeId))],
            describe: 'Node ids',
          })
          .option(
            'replication-factor',
            count('--replication-factor', 'Lower all higher replication factors to this one'),
          )
          .option('wait', {
            type: 'boolean',
            default: true,
            describe: 'Wait until you have stopped the nodes; with --no-wait, repeat the command afterwards',
          })
          .example(example('$0 cluster remove 4 5', 'Shrink from five nodes to three')),
      async (options) => (await actions()).removeNodes(options),
    )
    .command(
      'status',
      'Show the running or last operation: scale, remove, drain, rebalance or an automatic replacement',
      (command: Argv<CommonOptions>) =>
        command
          .option('wait', {
            type: 'boolean',
            default: false,
            describe: 'Show progress until the operation has ended',
          })
          .example(example('$0 cluster status', 'Show the moves with their bytes, rate and remaining time')),
      async (options) => (await actions()).showStatus(options),
    )
    .command(
      'cancel',
      'Cancel the running operation, and withdraw its unfinished moves',
      (command: Argv<CommonOptions>) =>
        command.example(
          example('$0 cluster cancel', 'Keep the partitions that have not moved yet where they are'),
        ),
      async (options) => (await actions()).cancelOperation(options),
    );
}
