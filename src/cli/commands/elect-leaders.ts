import type { Argv } from 'yargs';
import { partitionName } from '../../client/topic-partition.ts';
import { explainingTopic, withConnection } from '../connection.ts';
import { type CommonOptions, example, integer, NUMERIC } from '../options.ts';
import { say, sayJson, table } from '../output.ts';
import { partitionsOf } from '../partitions-of.ts';

interface Options extends CommonOptions {
  readonly name: string;
  readonly partition: number | undefined;
  readonly unclean: boolean;
}

/** Defines the command `odradek topics elect-leaders`. */
export function electLeadersCommand(topics: Argv<CommonOptions>): Argv<CommonOptions> {
  return topics.command(
    'elect-leaders <name>',
    'Run a preferred or unclean leader election for a topic',
    (command: Argv<CommonOptions>) =>
      command
        .positional('name', { type: 'string', demandOption: true, describe: 'Topic name' })
        .option('partition', {
          ...NUMERIC,
          nargs: 1,
          coerce: integer('--partition', 0),
          describe: 'Elect a leader only for this partition',
        })
        .option('unclean', {
          type: 'boolean',
          default: false,
          describe:
            'Let any live replica lead an offline partition; the records that it lacks are lost permanently',
        })
        .example(example('$0 topics elect-leaders flights', 'Move leadership back to the preferred replicas'))
        .example(
          example(
            '$0 topics elect-leaders flights --partition 2 --unclean',
            'Bring an offline partition back online, accepting data loss',
          ),
        ),
    electLeaders,
  );
}

function electLeaders({ bootstrap, json, name, partition, unclean }: Options): Promise<void> {
  return withConnection(bootstrap, ({ admin }) =>
    explainingTopic(name, async () => {
      const [topic] = await admin.describeTopics([name]);
      const results = await admin.electLeaders(partitionsOf(topic, partition), { unclean });
      const rows = results.map(({ partition, error }) => ({
        partition,
        result:
          error === undefined ? 'elected' : error.code === 'ELECTION_NOT_NEEDED' ? 'not needed' : error.code,
      }));
      if (json) sayJson(rows);
      else
        say(
          table(
            ['partition', 'result'],
            rows.map((row) => [row.partition, row.result]),
          ),
        );
      const failed = results.find(({ error }) => error && error.code !== 'ELECTION_NOT_NEEDED');
      if (failed)
        throw new Error(`no leader was elected for ${partitionName(failed)}: ${failed.error?.message}`);
    }),
  );
}
