import { command } from '../command.ts';
import { withConnection } from '../connection.ts';
import { type CommonOptions, int, keyValues } from '../options.ts';
import { say, sayJson, table } from '../output.ts';

interface Options extends CommonOptions {
  readonly levels: string[];
  readonly node: number | undefined;
}

/** Defines the command `odradek cluster log-levels`, which shows or sets the log levels of running nodes. */
export const logLevelsCommand = command(
  'log-levels [levels..]',
  'Show or set log levels until the next restart',
  {
    parameters: {
      levels: {
        type: 'string',
        array: true,
        default: [] as string[],
        describe: 'Levels to set, as logger=level; an empty level makes a logger follow root',
      },
      node: int('Node id (default: all nodes that are not fenced)', 0),
    },
    examples: {
      'Log everything on one node': '$0 cluster log-levels --node 2 root=debug',
      'Debug replication on all nodes': '$0 cluster log-levels replication=debug',
    },
    run: logLevels,
  },
);

async function logLevels({ bootstrap, json, node, levels: pairs }: Options): Promise<void> {
  const wanted = Object.entries(keyValues(pairs, 'cluster log-levels'));
  const changes = Object.fromEntries(wanted.map(([name, level]) => [name, level.toUpperCase() || null]));
  await withConnection(bootstrap, async ({ admin }) => {
    const nodes =
      node === undefined
        ? (await admin.describeCluster()).brokers.filter(({ isFenced }) => !isFenced).map(({ id }) => id)
        : [node];
    const rows = await Promise.all(
      nodes.map(async (brokerLogger) => {
        if (wanted.length > 0) await admin.alterConfigs({ brokerLogger }, changes);
        const loggers = await admin.describeConfigs({ brokerLogger });
        return {
          node: brokerLogger,
          levels: Object.fromEntries(loggers.map(({ name, value }) => [name, value])),
        };
      }),
    );
    if (json) return sayJson(rows);
    const names = [...new Set(rows.flatMap(({ levels }) => Object.keys(levels)))];
    say(
      table(
        ['logger', ...nodes.map((id) => `node ${id}`)],
        names.map((name) => [name, ...rows.map(({ levels }) => levels[name] ?? null)]),
      ),
    );
  });
}
