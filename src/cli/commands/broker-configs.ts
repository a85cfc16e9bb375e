import { command } from '../command.ts';
import { showOrAlterConfigs } from '../dynamic-configs.ts';
import { int } from '../options.ts';

/** Defines the command `odradek cluster configs`, which shows or sets dynamic broker configs. */
export const brokerConfigsCommand = command(
  'configs [configs..]',
  'Show or set dynamic broker configs (an empty value resets a config)',
  {
    parameters: {
      configs: {
        type: 'string',
        array: true,
        default: [] as string[],
        describe: 'Configs to set, as key=value; omit to show the current values',
      },
      node: int('Node id (default: all nodes)', 0),
    },
    examples: {
      'Set the default retention to one hour': '$0 cluster configs log.retention.ms=3600000',
      'Limit the connections of one node': '$0 cluster configs --node 2 max.connections=500',
    },
    run: (options) => showOrAlterConfigs('cluster configs', { broker: options.node ?? 'all' }, options),
  },
);
