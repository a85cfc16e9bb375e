/**
 * `odradek log dump` and `odradek metadata dump` print the files of a running or stopped node. Both are
 * read-only.
 */

import { command, commandGroup } from '../command.ts';
import { parseOffsetRange } from '../dump/offset-range.ts';
import type { LogDumpArguments, MetadataDumpArguments } from '../dump/run-dump.ts';
import { flag, int, parsed, text } from '../options.ts';
import { BYTES_FORMATS, type BytesFormat, bytesFormat } from '../record-json.ts';

const dataDirOptions = {
  'data-dir': text("The node's data directory; the node may be running"),
  config: text('Node config file from which to read the data directory'),
  records: flag('Print the records too'),
};

const withBytesFormat = (describe: string) =>
  ({
    type: 'string',
    choices: BYTES_FORMATS,
    default: 'text' as BytesFormat,
    coerce: (value: unknown, name: string) => bytesFormat(name)(value),
    describe: `${describe} (text falls back to base64 for invalid UTF-8)`,
  }) as const;

export const logCommand = commandGroup('log', "Inspect partition logs on a node's disk", [
  command('dump', 'Print segments, batches and records as JSON lines; exit with status 1 on corruption', {
    parameters: {
      ...dataDirOptions,
      topic: text('Dump only this topic (name or id)'),
      partition: int('Dump only this partition', 0),
      offset: parsed(
        'Offset range: START:END (END is exclusive), START:, :END, or a single offset',
        parseOffsetRange,
      ),
      verify: flag('Also compare indexes, epoch checkpoints and producer snapshots with the segments'),
      keys: withBytesFormat('Output format of keys'),
      values: withBytesFormat('Output format of values'),
    },
    examples: {
      'Print all records of a topic': '$0 log dump --data-dir data/cluster/node-1 --topic flights --records',
      "Check a node's logs for corruption":
        '$0 log dump --config config/node-1.yaml --verify | grep -v batch',
    },
    run: dumpLog,
  }),
]);

export const metadataCommand = commandGroup('metadata', "Inspect the metadata log on a node's disk", [
  command(
    'dump',
    'Print metadata snapshots and log entries as JSON lines; exit with status 1 on corruption',
    {
      parameters: { ...dataDirOptions, from: int('Start at this log index', 0) },
      examples: {
        'List the snapshots and log entries': '$0 metadata dump --data-dir data/cluster/node-1',
        'Show committed offsets': `$0 metadata dump --data-dir data/cluster/node-1 --records | grep GroupOffsets`,
      },
      run: dumpMetadata,
    },
  ),
]);

async function dumpLog(options: LogDumpArguments): Promise<void> {
  await (await import('../dump/run-dump.ts')).dumpLog(options);
}

async function dumpMetadata(options: MetadataDumpArguments): Promise<void> {
  await (await import('../dump/run-dump.ts')).dumpMetadata(options);
}
