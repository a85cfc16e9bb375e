import { acceptRecordLoss } from '../../core/client/admin/record-loss.ts';
import { command } from '../command.ts';
import { explainingTopic, withConnection } from '../connection.ts';
import { type CommonOptions, flag, int, required } from '../options.ts';
import { note, say, sayJson, table } from '../output.ts';
import { partitionsOf } from '../partitions-of.ts';

interface Options extends CommonOptions {
  readonly name: string;
  readonly partition: number | undefined;
  readonly dryRun: boolean;
}

/** Defines the command `odradek topics accept-loss`. */
export const acceptLossCommand = command(
  'accept-loss <name>',
  'Permanently give up the corrupt records that no replica can supply, so that readers skip them',
  {
    parameters: {
      name: required('Topic name'),
      partition: int('Only this partition', 0),
      'dry-run': flag('Only list the corrupt ranges'),
    },
    examples: {
      'List the corrupt ranges': '$0 topics accept-loss flights --dry-run',
      'Let consumers continue past them': '$0 topics accept-loss flights --partition 2',
    },
    run: acceptLoss,
  },
);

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
