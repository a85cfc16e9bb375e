import { fstatSync } from 'node:fs';
import { addAbortSignal } from 'node:stream';
import type { Argv } from 'yargs';
import type { Acks } from '../../client/node.ts';
import { explainingTopic, withConnection } from '../connection.ts';
import { interruption } from '../interrupt.ts';
import { integer, oneText } from '../options.ts';
import { note, sayJson } from '../output.ts';
import { InputFile } from '../produce/input-file.ts';
import { type PiecesOptions, piecesOf } from '../produce/input-pieces.ts';
import { ENCODINGS, lineParser, type ParserOptions } from '../produce/line-parser.ts';
import { checkAll, LineSender } from '../produce/produce-lines.ts';
import { showProgress, showWaits } from '../produce/progress.ts';
import { RetentionWatch } from '../produce/retention-watch.ts';
import { schemaWriter } from '../schema-values.ts';

interface Common {
  readonly bootstrap: string;
  readonly json: boolean;
}

interface ProduceOptions extends Common, ParserOptions, PiecesOptions {
  readonly topic: string;
  readonly compression: (typeof COMPRESSIONS)[number];
  readonly partition: number | undefined;
  readonly acks: string;
  readonly lingerMs: number | undefined;
  readonly batchSize: number | undefined;
  readonly schema: string | undefined;
}

const STDIN = 0;
/** An interrupted command waits this long for the answers to what it has sent. */
const LAST_ANSWERS_MS = 3000;
const LINE_BYTES_MAX = 16 * 1024 * 1024;
/** Keeps three brokers busy, yet is small enough that latencies measure the cluster and not this queue. */
const BUFFER_BYTES_MAX = 8 * 1024 * 1024;
const COMPRESSIONS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;
const ACKS: Readonly<Record<string, Acks>> = { all: 'all', '1': 1, '0': 0 };

/** `odradek produce TOPIC`. */
export function produceCommand(cli: Argv<Common>): Argv<Common> {
  return cli.command(
    'produce <topic>',
    'Send each line of the standard input as a record; ends with a summary as JSON',
    (command: Argv<Common>) =>
      command
        .positional('topic', { type: 'string', demandOption: true, describe: 'The topic to write to' })
        .option('input', {
          choices: ['lines', 'json', 'whole'],
          default: 'lines',
          describe:
            'Lines, JSON lines as "consume --format json" prints them, or the whole input as one value',
        })
        .option('key-separator', {
          type: 'string',
          nargs: 1,
          coerce: oneText('--key-separator'),
          describe: 'The key is what stands before the first of these in a line',
        })
        .option('key-field', {
          type: 'string',
          nargs: 1,
          coerce: oneText('--key-field'),
          describe: 'Lines are JSON objects; the key is the value of this field',
        })
        .option('header-separator', {
          type: 'string',
          nargs: 1,
          coerce: oneText('--header-separator'),
          describe:
            'Headers, name=value,name=value, are what stands before the first of these (before the key)',
        })
        .option('header', {
          alias: 'H',
          type: 'string',
          array: true,
          nargs: 1,
          describe: 'A header for every record, name=value; may be repeated',
        })
        .option('delimiter', {
          type: 'string',
          nargs: 1,
          coerce: oneText('--delimiter'),
          describe: 'What ends a record instead of a line end; \\0, \\t, \\xNN in this and in separators',
        })
        .option('encoding', {
          choices: ENCODINGS,
          default: 'text' as const,
          describe:
            'Text (UTF-8, or UTF-16 with its mark), base64 or hex digits of keys and values, bytes as they are, or text in ' +
            'the encoding named. A file is checked before anything is sent, a stream as it comes',
        })
        .option('partition', {
          type: 'string',
          nargs: 1,
          coerce: integer('--partition', 0),
          describe: 'Send to this partition, whatever the key',
        })
        .option('keep-partitions', {
          type: 'boolean',
          default: false,
          describe: 'With --input json: send each record to the partition that it names',
        })
        .option('compression', {
          alias: 'z',
          choices: COMPRESSIONS,
          default: 'none' as const,
          describe: 'How batches are compressed, once, by this producer',
        })
        .option('acks', {
          type: 'string',
          choices: Object.keys(ACKS),
          default: 'all',
          describe: 'Acknowledged by every in-sync replica, by the leader (1), or not at all (0)',
        })
        .option('linger-ms', {
          type: 'string',
          nargs: 1,
          coerce: integer('--linger-ms', 0, 60_000),
          describe: 'How long a record may wait for others to share its batch',
        })
        .option('batch-size', {
          type: 'string',
          nargs: 1,
          coerce: integer('--batch-size', 1, LINE_BYTES_MAX),
          describe: 'A batch is sent at this size, in bytes',
        })
        .option('schema', {
          type: 'string',
          nargs: 1,
          coerce: oneText('--schema'),
          describe: 'Values are JSON, written with the latest schema of this subject of the registry',
        })
        .example("echo 'ATL:12' | $0 produce flights --key-separator :", 'A record with a key')
        .example(
          '$0 consume a --exit-at-end --format json | $0 produce b --input json',
          'Copy records with keys, headers and times',
        )
        .example('$0 produce images --input whole -H name=map.png < map.png', 'A file as one record'),
    produce,
  );
}

/** Async, so that a wrong option rejects instead of throwing and is reported like any other usage error. */
async function produce(options: ProduceOptions): Promise<void> {
  const parse = lineParser(options);
  const pieces = piecesOf(options, LINE_BYTES_MAX);
  const { topic, lingerMs, batchSize } = options;
  await withConnection(options.bootstrap, async ({ client, admin }) => {
    await explainingTopic(topic, () => admin.describeTopics([topic]));
    // A user who may write to a topic may not be allowed to see its configs, so a refusal is ignored.
    const configs = options.input === 'json' ? await admin.describeConfigs({ topic }).catch(() => []) : [];
    const watch = new RetentionWatch(topic, configs, Date.now());
    const producer = client.producer({
      acks: ACKS[options.acks] ?? 'all',
      compression: options.compression,
      bufferBytesMax: BUFFER_BYTES_MAX,
      ...(lingerMs !== undefined && { lingerMs }),
      ...(batchSize !== undefined && { batchBytes: batchSize }),
      ...(options.schema !== undefined && { value: await schemaWriter(options.bootstrap, options.schema) }),
    });
    showWaits(producer);
    const sender = new LineSender(producer, topic, watch.watching(parse), options.partition);
    const stopProgress = showProgress(() => sender.summary);
    const signal = interruption();
    // Records that no broker takes would otherwise hold up the command for as long as the producer retries.
    const giveUp = () => setTimeout(() => void producer.close({ timeoutMs: 0 }), LAST_ANSWERS_MS).unref();
    signal.addEventListener('abort', giveUp);
    try {
      if (fstatSync(STDIN).isFile()) {
        const file = new InputFile(STDIN, signal);
        await checkAll(pieces(file.read()), parse);
        await sender.sendAll(pieces(file.readAgain()));
      } else await sender.sendAll(pieces(addAbortSignal(signal, process.stdin)));
    } finally {
      stopProgress();
      // The summary is printed after a failure too, since it tells what was acknowledged before.
      sayJson(sender.summary);
      if (watch.warning) note(watch.warning);
      process.stdin.destroy();
    }
  });
}
