import type { Argv } from 'yargs';
import { showOrAlterConfigs } from '../dynamic-configs.ts';
import { type CommonOptions, example, integer, NUMERIC } from '../options.ts';

interface Options extends CommonOptions {
  readonly configs: string[];
  readonly node: number | undefined;
}

/** Defines the command `odradek cluster configs`, which shows or sets dynamic broker configs. */
export function brokerConfigsCommand(cluster: Argv<CommonOptions>): Argv<CommonOptions> {
  return cluster.command(
    'configs [configs..]',
    'Show or set dynamic broker configs (an empty value resets a config)',
    (command: Argv<CommonOptions>) =>
      command
        .positional('configs', {
          type: 'string',
          array: true,
          default: [] as string[],
          describe: 'Configs to set, as key=value; omit to show the current values',
        })
        .option('node', {
          ...NUMERIC,
          nargs: 1,
          coerce: integer('--node', 0),
          describe: 'Node id (default: all nodes)',
        })
        .example(
          example('$0 cluster configs log.retention.ms=3600000', 'Set the default retention to one hour'),
        )
        .example(
          example('$0 cluster configs --node 2 max.connections=500', 'Limit the connections of one node'),
        ),
    configs,
  );
}

const configs = (options: Options) =>
  showOrAlterConfigs('cluster configs', { broker: options.node ?? 'all' }, options);
