import { command } from '../command.ts';
import { configOptions } from '../node-config.ts';
import { flag, integer, NUMERIC } from '../options.ts';
import { startNode } from '../start-node.ts';

const NODES_MAX = 256;

/** `odradek start` runs a node in this process, or several in child processes, until SIGTERM or SIGINT. */
export const startCommand = command('start', 'Run a node until SIGTERM or Ctrl-C', {
  parameters: {
    ...configOptions,
    pretty: flag('Print human-readable log lines instead of JSON'),
    nodes: {
      ...NUMERIC,
      coerce: integer('--nodes', 1, NODES_MAX),
      describe:
        'Run and supervise this many nodes. Each further node adds 1000 to nodeId and 1 to every port',
    },
  },
  run: async ({ nodes, config, set, pretty }) => {
    if (nodes === undefined) return startNode({ config, set, pretty });
    const { supervise } = await import('../machine/supervisor.ts');
    return supervise(nodes, { config, set: pretty ? [...set, 'logPretty=true'] : set });
  },
});
