import { command } from '../command.ts';
import { flag, int, required } from '../options.ts';
import { actions, nodeId, operationOptions, REPLICAS_MAX } from './reassignments.ts';

const DEFAULT_RATE = "the node's current limit, or 100";

const count = (describe: string) => int(describe, 1, REPLICAS_MAX);

/** Defines the commands `odradek cluster scale|remove|status|cancel`. */
export const scaleCommands = [
  command(
    'scale',
    'After adding nodes: set the voters, replicas and defaults for the new size, and rebalance',
    {
      parameters: {
        ...operationOptions(DEFAULT_RATE),
        'replication-factor': count('Replicas of all topics (default: at least 3, if there are 3 machines)'),
        'min-insync-replicas': count('min.insync.replicas of all topics (default: at least 2 of 3 replicas)'),
        voters: count('Number of voters (default: 3 with at least 3 machines, 5 with at least 5)'),
      },
      examples: {
        'Preview the plan': '$0 cluster scale --dry-run',
        'Start or resume, at up to 50 MiB/s per node': '$0 cluster scale --throttle 50',
      },
      run: async (options) => (await actions()).scaleCluster(options),
    },
  ),
  command(
    'remove <nodes..>',
    'Remove running or dead nodes: drain them, replace them as voters, and unregister them',
    {
      parameters: {
        ...operationOptions(DEFAULT_RATE),
        nodes: {
          ...required('Node ids'),
          array: true,
          coerce: (ids: string[]) => [...new Set(ids.map(nodeId))],
        },
        'replication-factor': count('Lower all higher replication factors to this one'),
        wait: {
          type: 'boolean',
          default: true,
          describe: 'Wait until you have stopped the nodes; with --no-wait, repeat the command afterwards',
        },
      },
      examples: { 'Shrink from five nodes to three': '$0 cluster remove 4 5' },
      run: async (options) => (await actions()).removeNodes(options),
    },
  ),
  command(
    'status',
    'Show the running or last operation: scale, remove, drain, rebalance or an automatic replacement',
    {
      parameters: { wait: flag('Show progress until the operation has ended') },
      examples: { 'Show the moves with their bytes, rate and remaining time': '$0 cluster status' },
      run: async (options) => (await actions()).showStatus(options),
    },
  ),
  command('cancel', 'Cancel the running operation, and withdraw its unfinished moves', {
    examples: { 'Keep the partitions that have not moved yet where they are': '$0 cluster cancel' },
    run: async (options) => (await actions()).cancelOperation(options),
  }),
];
