import { type LogPosition, offsetsOf } from '../../core/client/admin/log-position.ts';
import { command } from '../command.ts';
import { explainingTopic, withConnection } from '../connection.ts';
import { parseBefore } from '../consume/start-position.ts';
import { type CommonOptions, int, oneText, required } from '../options.ts';
import { say, sayJson, table } from '../output.ts';
import { partitionsOf } from '../partitions-of.ts';

interface Options extends CommonOptions {
  readonly name: string;
  readonly before: LogPosition;
  readonly partition: number | undefined;
}

/** Defines the command `odradek topics delete-records`. */
export const deleteRecordsCommand = command(
  'delete-records <name>',
  'Permanently delete the oldest records of a topic',
  {
    parameters: {
      name: required('Topic name'),
      before: {
        type: 'string',
        nargs: 1,
        demandOption: true,
        coerce: (value: unknown) => parseBefore(oneText('--before')(value) ?? ''),
        describe:
          'Delete records before this offset or @TIME (ms or ISO 8601). -N keeps the last N records of each partition; latest deletes all records',
      },
      partition: int('Delete only from this partition', 0),
    },
    examples: {
      'Delete records older than a date': '$0 topics delete-records flights --before @2026-01-01',
      'Delete offsets up to and including 1199':
        '$0 topics delete-records flights --before 1200 --partition 0',
    },
    run: deleteRecords,
  },
);

function deleteRecords({ bootstrap, json, name, before, partition }: Options): Promise<void> {
  return withConnection(bootstrap, ({ admin }) =>
    explainingTopic(name, async () => {
      const [topic] = await admin.describeTopics([name]);
      const partitions = partitionsOf(topic, partition);
      const [starts, ends] = await Promise.all([
        admin.listOffsets(partitions, 'earliest'),
        admin.listOffsets(partitions, 'latest'),
      ]);
      const offsets = await offsetsOf(admin, before, { starts, ends });
      const deleted = await admin.deleteRecords(
        partitions.map((each) => ({ ...each, offset: offsets.get(each.partition) ?? 0 })),
      );
      const rows = deleted.map(({ partition: number, offset }, i) => ({
        partition: number,
        oldStartOffset: starts[i]?.offset ?? null,
        startOffset: offset,
      }));
      if (json) sayJson(rows);
      else
        say(
          table(
            ['partition', 'began at', 'begins at'],
            rows.map((row) => [row.partition, row.oldStartOffset, row.startOffset]),
          ),
        );
    }),
  );
}
