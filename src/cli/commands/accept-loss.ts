import type { Argv } from 'yargs';
import { acceptRecordLoss } from '../../client/admin/record-loss.ts';
import { explainingTopic, withConnection } from '../connection.ts';
import { type CommonOptions, example, integer, NUMERIC } from '../options.ts';
import { note, say, sayJson, table } from '../output.ts';
import { partitionsOf } from '../partitions-of.ts';

interface Options extends CommonOptions {
  readonly name: string;
  readonly partition: number | undefined;
  readonly dryRun: boolean;
}

/** Defines the command `odradek topics accept-loss`. */
export function acceptLossCommand(topics: Argv<CommonOptions>): Argv<CommonOptions> {
  return topics.command(
    'accept-loss <name>',
    'Permanently give up the corrupt records that no replica can supply, so that readers skip them',
    (command: Argv<CommonOptions>) =>
      command
        .positional('name', { type: 'string', demandOption: true, describe: 'Topic name' })
        .option('partition', {
          ...NUMERIC,
          nargs: 1,
          coerce: integer('--partition', 0),
          describe: 'Only this partition',
        })
        .option('dry-run', { type: 'boolean', default: false, describe: 'Only list the corrupt ranges' })
        .example(example('$0 topics accept-loss flights --dry-run', 'List the corrupt ranges'))
        .example(example('$0 topics accept-loss flights --partition 2', 'Let consumers continue past them')),
    acceptLoss,
  );
}

function acceptLoss({ bootstrap, json, name, partition, dryRun }: Options): Promise<void> {
  return withConnection(bootstrap, ({ admin, client }) =>
    explainingTopic(name, async () => {
      const [topic] = await admin.describeTopics([name]);
      const cluster = client.internalCluster();
      const rows: { partition: number; firstOffset: number; lastOffset: number }[] = [];
      try {
        for (const each of partitionsOf(topic, partition))
          for (const { baseOffset, endOffset } of await acceptRecordLoss(cluster, {
            ...each,
            validateOnly: dryRun,
          }))
            rows.push({ partition: each.partition, firstOffset: baseOffset, lastOffset: endOffset - 1 });
      } finally {
        // What was given up before a later partition failed must not go unreported.
        if (json) sayJson(rows);
        else if (rows.length > 0)
          say(table(['partition', 'first offset', 'last offset'], rows.map(Object.values)));
      }
      if (json) return;
      if (rows.length === 0) say(`no read or scrub has found corrupt records in ${name}`);
      else note(dryRun ? 'reads stop at these ranges' : 'these records are lost, and readers now skip them');
    }),
  );
}
