import type { Argv } from 'yargs';
import { withConnection } from '../connection.ts';
import { example, integer, keyValues, NUMERIC } from '../options.ts';
import { say, sayJson, table } from '../output.ts';

interface Common {
  readonly bootstrap: string;
  readonly json: boolean;
}

interface Options extends Common {
  readonly configs: string[];
  readonly node: number | undefined;
}

/** Defines the command `odradek cluster configs`, which shows or sets dynamic broker configs. */
export function brokerConfigsCommand(cluster: Argv<Common>): Argv<Common> {
  return cluster.command(
    'configs [configs..]',
    'Show or set dynamic broker configs (an empty value resets a config)',
    (command: Argv<Common>) =>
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

/**
 * Runs `cluster configs`. It is async so that an invalid `key=value` argument rejects the promise, which is
 * reported as a usage error.
 */
async function configs({ bootstrap, json, configs: pairs, node }: Options): Promise<void> {
  const wanted = Object.entries(keyValues(pairs, 'cluster configs'));
  const changes = Object.fromEntries(wanted.map(([name, value]) => [name, value === '' ? null : value]));
  const of = { broker: node ?? ('all' as const) };
  await withConnection(bootstrap, async ({ admin }) => {
    if (wanted.length > 0) {
      await admin.alterConfigs(of, changes);
      if (json) sayJson({ ...of, configs: changes });
      else say('Altered the configs.');
      return;
    }
    const set = (await admin.describeConfigs(of)).filter(({ readOnly }) => !readOnly);
    const rows = set.map(({ name, value, source }) => ({ name, value, source }));
    if (json) sayJson(rows);
    else
      say(
        table(
          ['config', 'value', 'from'],
          rows.map(({ name, value, source }) => [name, value, source]),
        ),
      );
  });
}
