import { partitionName } from '../../core/client/topic-partition.ts';
import { command } from '../command.ts';
import { explainingTopic, withConnection } from '../connection.ts';
import { type CommonOptions, flag, int, required } from '../options.ts';
import { say, sayJson, table } from '../output.ts';
import { partitionsOf } from '../partitions-of.ts';

interface Options extends CommonOptions {
  readonly name: string;
  readonly partition: number | undefined;
  readonly unclean: boolean;
}

/** Defines the command `odradek topics elect-leaders`. */
export const electLeadersCommand = command(
  'elect-leaders <name>',
  'Run a preferred or unclean leader election for a topic',
  {
    parameters: {
      name: required('Topic name'),
      partition: int('Elect a leader only for this partition', 0),
      unclean: flag(
        'Let any live replica lead an offline partition; the records that it lacks are lost permanently',
      ),
    },
    examples: {
      'Move leadership back to the preferred replicas': '$0 topics elect-leaders flights',
      'Bring an offline partition back online, accepting data loss':
        '$0 topics elect-leaders flights --partition 2 --unclean',
    },
    run: electLeaders,
  },
);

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
