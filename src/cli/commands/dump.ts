/**
 * `odradek log dump` and `odradek metadata dump` print the files of a running or stopped node. Both are
 * read-only.
 */

import type { Argv } from 'yargs';
import { parseOffsetRange } from '../dump/offset-range.ts';
import type { LogDumpArguments, MetadataDumpArguments } from '../dump/run-dump.ts';
import { example, integer, NUMERIC, oneText, optional } from '../options.ts';
import { BYTES_FORMATS, type BytesFormat, bytesFormat } from '../record-json.ts';

/** Defines the command `odradek log dump`. */
export function logCommand<T>(cli: Argv<T>): Argv<T> {
  return cli.command('log', "Inspect partition logs on a node's disk", (log) =>
    log
      .command(
        'dump',
        'Print segments, batches and records as JSON lines; exit with status 1 on corruption',
        (command: Argv<T>) =>
          withDataDir(command)
            .option('topic', {
              type: 'string',
              nargs: 1,
              coerce: oneText('--topic'),
              describe: 'Dump only this topic (name or id)',
            })
            .option('partition', {
              ...NUMERIC,
              nargs: 1,
              coerce: integer('--partition', 0),
              describe: 'Dump only this partition',
            })
            .option('offset', {
              type: 'string',
              nargs: 1,
              coerce: optional('--offset', parseOffsetRange),
              describe: 'Offset range: START:END (END is exclusive), START:, :END, or a single offset',
            })
            .option('verify', {
              type: 'boolean',
              default: false,
              describe: 'Also compare indexes, epoch checkpoints and producer snapshots with the segments',
            })
            .option('keys', withBytesFormat('--keys', 'Output format of keys'))
            .option('values', withBytesFormat('--values', 'Output format of values'))
            .example(
              example(
                '$0 log dump --data-dir data/cluster/node-1 --topic flights --records',
                'Print all records of a topic',
              ),
            )
            .example(
              example(
                '$0 log dump --config config/node-1.yaml --verify | grep -v batch',
                "Check a node's logs for corruption",
              ),
            ),
        dumpLog,
      )
      .demandCommand(1, 'Specify a subcommand: dump'),
  );
}

/** Defines the command `odradek metadata dump`. */
export function metadataCommand<T>(cli: Argv<T>): Argv<T> {
  return cli.command('metadata', "Inspect the metadata log on a node's disk", (metadata) =>
    metadata
      .command(
        'dump',
        'Print metadata snapshots and log entries as JSON lines; exit with status 1 on corruption',
        (command: Argv<T>) =>
          withDataDir(command)
            .option('from', {
              ...NUMERIC,
              nargs: 1,
              coerce: integer('--from', 0),
              describe: 'Start at this log index',
            })
            .example(
              example(
                '$0 metadata dump --data-dir data/cluster/node-1',
                'List the snapshots and log entries',
              ),
            )
            .example(
              example(
                `$0 metadata dump --data-dir data/cluster/node-1 --records | grep GroupOffsets`,
                'Show committed offsets',
              ),
            ),
        dumpMetadata,
      )
      .demandCommand(1, 'Specify a subcommand: dump'),
  );
}

const withDataDir = <T>(command: Argv<T>) =>
  command
    .option('data-dir', {
      type: 'string',
      nargs: 1,
      coerce: oneText('--data-dir'),
      describe: "The node's data directory; the node may be running",
    })
    .option('config', {
      type: 'string',
      nargs: 1,
      coerce: oneText('--config'),
      describe: 'Node config file from which to read the data directory',
    })
    .option('records', { type: 'boolean', default: false, describe: 'Print the records too' });

const withBytesFormat = (name: string, describe: string) =>
  ({
    type: 'string',
    choices: BYTES_FORMATS,
    default: 'text' as BytesFormat,
    coerce: bytesFormat(name),
    describe: `${describe} (text falls back to base64 for invalid UTF-8)`,
  }) as const;

async function dumpLog(options: LogDumpArguments): Promise<void> {
  await (await import('../dump/run-dump.ts')).dumpLog(options);
}

async function dumpMetadata(options: MetadataDumpArguments): Promise<void> {
  await (await import('../dump/run-dump.ts')).dumpMetadata(options);
}
