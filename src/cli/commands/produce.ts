import type { Argv } from 'yargs';
import type { Acks } from '../../client/node.ts';
import { explainingTopic, withConnection } from '../connection.ts';
import { interruption } from '../interrupt.ts';
import { csvSeparatorOption, integer, oneText } from '../options.ts';
import { note, noteOnce, sayJson } from '../output.ts';
import { type InputOptions, InputReader, RECORD_BYTES_MAX } from '../produce/input-reader.ts';
import { type InputSource, openInput } from '../produce/input-source.ts';
import { ENCODINGS, INPUT_FORMATS } from '../produce/line-parser.ts';
import { checkAll, isAbort, LineSender } from '../produce/produce-lines.ts';
import { showProgress, showWaits } from '../produce/progress.ts';
import { checkSchemaOptions, type EncodingOptions, RecordEncoder } from '../produce/record-encoder.ts';
import { RetentionWatch } from '../produce/retention-watch.ts';
import { topicCheck } from '../produce/topic-check.ts';
import { typedSchemas } from '../schema-values.ts';

interface Common {
  readonly bootstrap: string;
  readonly json: boolean;
}

interface ProduceOptions extends Common, InputOptions, EncodingOptions {
  readonly compression: (typeof COMPRESSIONS)[number];
  readonly partition: number | undefined;
  readonly acks: string;
  readonly lingerMs: number | undefined;
  readonly batchSize: number | undefined;
  readonly schemaContext: string | undefined;
}

/** An interrupted command waits this long for the answers to what it has sent. */
const LAST_ANSWERS_MS = 3000;
/** Keeps three brokers busy, yet is small enough that latencies measure the cluster and not this queue. */
const BUFFER_BYTES_MAX = 8 * 1024 * 1024;
const COMPRESSIONS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;
const ACKS: Readonly<Record<string, Acks>> = { all: 'all', '1': 1, '0': 0 };

const text = (name: string, describe: string) =>
  ({ type: 'string', nargs: 1, coerce: oneText(name), describe }) as const;

/** `odradek produce TOPIC [FILE]`. */
export function produceCommand(cli: Argv<Common>): Argv<Common> {
  return cli.command(
    'produce <topic> [file]',
    'Send each line or row of a file or of the standard input as a record; ends with a summary as JSON',
    (command: Argv<Common>) =>
      command
        .positional('topic', { type: 'string', demandOption: true, describe: 'The topic to write to' })
        .positional('file', { type: 'string', describe: 'The file to read; the standard input by default' })
        .option('input', {
          choices: INPUT_FORMATS,
          defaultDescription: 'lines',
          describe:
            'Lines, JSON lines as "consume --format json" prints them, the whole input as one value, or the rows of a JSON array, or of a CSV, Parquet or Avro container file',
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
          describe: 'The key is this field of a JSON line, or this column of a row',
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
          coerce: integer('--batch-size', 1, RECORD_BYTES_MAX),
          describe: 'A batch is sent at this size, in bytes',
        })
        .option('csv-separator', { ...csvSeparatorOption, defaultDescription: 'detected' })
        .option('skip-lines', {
          type: 'string',
          nargs: 1,
          coerce: integer('--skip-lines', 0),
          describe: 'With --input csv: skip this many lines above the header row',
        })
        .option('spreadsheet', {
          type: 'boolean',
          describe:
            'With --input csv: remove the apostrophes that "consume --format csv" adds; --no-spreadsheet keeps them',
        })
        .options({
          schema: text('--schema', 'Encode values with the latest schema of this subject of the registry'),
          'key-schema': text('--key-schema', 'Encode keys with the latest schema of this subject'),
          message: text('--message', 'The full name of the Protobuf message of values; the first by default'),
          'key-message': text('--key-message', 'The full name of the Protobuf message of keys'),
          schemas: {
            type: 'boolean',
            default: false,
            describe: 'With --input json: encode each key and value with the schema id that its row names',
          },
          'schema-context': text('--schema-context', 'The registry context of those ids, such as .team'),
          'ignore-unknown-fields': {
            type: 'boolean',
            default: false,
            describe: 'Drop the fields that the schema does not declare, instead of rejecting the input',
          },
        })
        .example('$0 produce orders orders.csv --input csv --schema orders-value', 'Rows, typed by a schema')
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
  const warn = noteOnce();
  const reader = new InputReader(options, warn);
  checkSchemaOptions(options);
  const { topic, lingerMs, batchSize, bootstrap } = options;
  await withConnection(bootstrap, async ({ client, admin }) => {
    const [description] = await explainingTopic(topic, () => admin.describeTopics([topic]));
    // A user who may write to a topic may not be allowed to see its configs, so a refusal is ignored.
    const configs = await admin.describeConfigs({ topic }).catch(() => []);
    const check = topicCheck(description?.partitions.length ?? 0, configs, options.compression !== 'none');
    const schemas = () => typedSchemas(bootstrap, options.schemaContext);
    const encoder = await RecordEncoder.create(options, schemas, check, warn);
    const records = (source: InputSource) => encoder.encodeAll(reader.read(source, encoder.valueType));
    const watch = new RetentionWatch(topic, configs, Date.now());
    const producer = client.producer({
      acks: ACKS[options.acks] ?? 'all',
      compression: options.compression,
      bufferBytesMax: BUFFER_BYTES_MAX,
      ...(lingerMs !== undefined && { lingerMs }),
      ...(batchSize !== undefined && { batchBytes: batchSize }),
    });
    showWaits(producer);
    const sender = new LineSender(producer, topic, options.partition);
    const stopProgress = showProgress(() => sender.summary);
    const signal = interruption();
    // Records that no broker takes would otherwise hold up the command for as long as the producer retries.
    const giveUp = () => setTimeout(() => void producer.close({ timeoutMs: 0 }), LAST_ANSWERS_MS).unref();
    signal.addEventListener('abort', giveUp);
    try {
      const source = await openInput(options.file, options.input === 'parquet', signal);
      if (source.fd !== undefined) await checkAll(records(source));
      await sender.sendAll(watch.watching(records(source)));
    } catch (error) {
      if (!isAbort(error)) throw error;
    } finally {
      stopProgress();
      // The summary is printed after a failure too, since it tells what was acknowledged before.
      sayJson(sender.summary);
      if (watch.warning) note(watch.warning);
      process.stdin.destroy();
    }
  });
}
