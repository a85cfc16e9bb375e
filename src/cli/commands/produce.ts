import type { Argv } from 'yargs';
import type { Acks } from '../../client/node.ts';
import { cellOptions } from '../cell-options.ts';
import { explainingTopic, withConnection } from '../connection.ts';
import { interruption } from '../interrupt.ts';
import {
  type CommonOptions,
  commandEdition,
  csvSeparatorOption,
  example,
  integer,
  NUMERIC,
  oneText,
} from '../options.ts';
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

interface ProduceOptions extends CommonOptions, InputOptions, EncodingOptions {
  readonly compression: (typeof COMPRESSIONS)[number];
  readonly partition: number | undefined;
  readonly acks: string;
  readonly lingerMs: number | undefined;
  readonly batchSize: number | undefined;
  readonly schemaContext: string | undefined;
}

/** Maximum wait for outstanding acknowledgements after Ctrl-C. */
const FINAL_ACKS_TIMEOUT_MS = 3000;
/**
 * The producer's buffer size: large enough to keep three brokers busy, yet small enough that the reported
 * latencies measure the cluster and not time spent in the buffer.
 */
const BUFFER_BYTES_MAX = 8 * 1024 * 1024;
const COMPRESSIONS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;
const ACKS: Readonly<Record<string, Acks>> = { all: 'all', '1': 1, '0': 0 };

const text = (name: string, describe: string) =>
  ({ type: 'string', nargs: 1, coerce: oneText(name), describe }) as const;

/** Defines the command `odradek produce TOPIC [FILE]`. */
export function produceCommand(cli: Argv<CommonOptions>): Argv<CommonOptions> {
  return cli.command(
    'produce <topic> [file]',
    'Send each line or row of a file or standard input as a record, then print a JSON summary',
    (command: Argv<CommonOptions>) =>
      command
        .positional('topic', { type: 'string', demandOption: true, describe: 'The topic to write to' })
        .positional('file', { type: 'string', describe: 'Input file (default: standard input)' })
        .option('input', {
          choices: INPUT_FORMATS,
          defaultDescription: 'lines',
          describe:
            'Input format: plain lines, the JSON lines of "consume --format json", the whole input as one value, or the rows of a JSON array or a CSV, Parquet or Avro container file',
        })
        .option('key-separator', {
          type: 'string',
          nargs: 1,
          coerce: oneText('--key-separator'),
          describe: 'Split each line into key and value at the first occurrence of this separator',
        })
        .option('key-field', {
          type: 'string',
          nargs: 1,
          coerce: oneText('--key-field'),
          describe: 'Use this JSON field or column as the key',
        })
        .option('header-separator', {
          type: 'string',
          nargs: 1,
          coerce: oneText('--header-separator'),
          describe: 'Separator after the headers (name=value,name=value) at the start of each line',
        })
        .option('header', {
          alias: 'H',
          type: 'string',
          array: true,
          nargs: 1,
          describe: 'Add a header (name=value) to every record; may be repeated',
        })
        .option('delimiter', {
          type: 'string',
          nargs: 1,
          coerce: oneText('--delimiter'),
          describe:
            'Record delimiter (default: newline). Delimiters and separators accept \\0, \\t and \\xNN',
        })
        .option('encoding', {
          choices: ENCODINGS,
          default: 'text' as const,
          describe:
            'Input encoding: text (UTF-8, or UTF-16 with a byte order mark), base64 or hex keys and values, raw bytes, ' +
            'or a character set. A file is validated before sending, a stream as it is read',
        })
        .option('partition', {
          ...NUMERIC,
          nargs: 1,
          coerce: integer('--partition', 0),
          describe: 'Send to this partition, regardless of the key',
        })
        .option('keep-partitions', {
          type: 'boolean',
          default: false,
          describe: 'With --input json: send each record to the partition in its "partition" field',
        })
        .option('compression', {
          alias: 'z',
          choices: COMPRESSIONS,
          default: 'none' as const,
          describe: 'Compression codec for record batches',
        })
        .option('acks', {
          type: 'string',
          choices: Object.keys(ACKS),
          default: 'all',
          describe: 'Required acknowledgements: all in-sync replicas (all), the leader (1) or none (0)',
        })
        .option('linger-ms', {
          ...NUMERIC,
          nargs: 1,
          coerce: integer('--linger-ms', 0, 60_000),
          describe: 'Maximum time to wait for a batch to fill, in milliseconds',
        })
        .option('batch-size', {
          ...NUMERIC,
          nargs: 1,
          coerce: integer('--batch-size', 1, RECORD_BYTES_MAX),
          describe: 'Batch size in bytes; a full batch is sent immediately',
        })
        .option('csv-separator', { ...csvSeparatorOption, defaultDescription: 'detected' })
        .option('skip-lines', {
          ...NUMERIC,
          nargs: 1,
          coerce: integer('--skip-lines', 0),
          describe: 'With --input csv: skip this many lines above the header row',
        })
        .option('spreadsheet', {
          type: 'boolean',
          describe:
            'With --input csv: remove the apostrophes that "consume --format csv" adds; --no-spreadsheet keeps them',
        })
        .option('backslash-escapes', {
          type: 'boolean',
          describe:
            'With --input csv: read tab-separated text with escapes instead of quotes, as COPY and "mysql --batch" write it',
        })
        .options(cellOptions)
        .options({
          schema: text('--schema', 'Encode values with the latest schema of this registry subject'),
          'key-schema': text('--key-schema', 'Encode keys with the latest schema of this subject'),
          message: text(
            '--message',
            'Full name of the Protobuf message for values (default: the first in the schema)',
          ),
          'key-message': text('--key-message', 'Full name of the Protobuf message for keys'),
          schemas: {
            type: 'boolean',
            default: false,
            describe: 'With --input json: encode each key and value with the schema id in its row',
          },
          'schema-context': text(
            '--schema-context',
            'With --schemas: the registry context of the schema ids, such as .team',
          ),
          'ignore-unknown-fields': {
            type: 'boolean',
            default: false,
            describe: 'Drop the fields that the schema does not declare, instead of rejecting the input',
          },
        })
        .example(
          example(
            '$0 produce orders orders.csv --input csv --schema orders-value',
            'Encode CSV rows with a schema',
          ),
        )
        .example(example("echo 'ATL:12' | $0 produce flights --key-separator :", 'Send a record with a key'))
        .example(
          example(
            '$0 consume a --exit-at-end --format json | $0 produce b --input json',
            'Copy records with their keys, headers and timestamps',
          ),
        )
        .example(
          example('$0 produce images --input whole -H name=map.png < map.png', 'Send a file as one record'),
        ),
    produce,
  );
}

/**
 * Runs `produce`. It is async so that an invalid option rejects the promise, which is reported as a usage
 * error.
 */
async function produce(given: ProduceOptions): Promise<void> {
  const options = { ...given, isStrict: commandEdition() !== undefined };
  const warn = noteOnce();
  const reader = new InputReader(options, warn);
  checkSchemaOptions(options);
  const { topic, lingerMs, batchSize, bootstrap } = options;
  await withConnection(bootstrap, async ({ client, admin }) => {
    const [description] = await explainingTopic(topic, () =>
      admin.describeTopics([topic], { isForUse: true, purpose: 'toWrite' }),
    );
    // If the topic's configs cannot be read, continue without the client-side checks that use them. A user
    // who may produce to the topic is not necessarily authorized to describe its configs.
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
    // After Ctrl-C, close the producer on a timer. Otherwise, undeliverable records would delay the exit
    // until the producer stops retrying.
    const giveUp = () =>
      setTimeout(() => void producer.close({ timeoutMs: 0 }), FINAL_ACKS_TIMEOUT_MS).unref();
    signal.addEventListener('abort', giveUp);
    try {
      const source = await openInput(options.file, options.input === 'parquet', signal);
      if (source.fd !== undefined) await checkAll(records(source));
      await sender.sendAll(watch.watching(records(source)));
    } catch (error) {
      if (!isAbort(error)) throw error;
    } finally {
      stopProgress();
      // Print the summary after a failure too, because it shows how many records were acknowledged.
      sayJson(sender.summary);
      if (watch.warning) note(watch.warning);
      process.stdin.destroy();
    }
  });
}
