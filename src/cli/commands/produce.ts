import type { Acks, ClientEvents, Producer } from '../../client/node.ts';
import { cellOptions } from '../cell-options.ts';
import { command } from '../command.ts';
import { explainingTopic, withConnection } from '../connection.ts';
import { interruption } from '../interrupt.ts';
import {
  type CommonOptions,
  commandEdition,
  csvSeparatorOption,
  flag,
  int,
  optionalFlag,
  repeated,
  required,
  text,
} from '../options.ts';
import { note, noteOnce, sayJson } from '../output.ts';
import { type InputOptions, InputReader, RECORD_BYTES_MAX } from '../produce/input-reader.ts';
import { type InputSource, openInput } from '../produce/input-source.ts';
import { ENCODINGS, INPUT_FORMATS } from '../produce/line-parser.ts';
import { checkAll, isAbort, LineSender, type ProduceSummary } from '../produce/produce-lines.ts';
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

export const produceCommand = command(
  'produce <topic> [file]',
  'Send each line or row of a file or standard input as a record, then print a JSON summary',
  {
    parameters: {
      topic: required('The topic to write to'),
      file: { type: 'string', describe: 'Input file (default: standard input)' },
      input: {
        choices: INPUT_FORMATS,
        defaultDescription: 'lines',
        describe:
          'Input format: plain lines, the JSON lines of "consume --format json", the whole input as one value, or the rows of a JSON array or a CSV, Parquet or Avro container file',
      },
      'key-separator': text('Split each line into key and value at the first occurrence of this separator'),
      'key-field': text('Use this JSON field or column as the key'),
      'header-separator': text(
        'Separator after the headers (name=value,name=value) at the start of each line',
      ),
      header: { ...repeated('Add a header (name=value) to every record; may be repeated'), alias: 'H' },
      delimiter: text(
        'Record delimiter (default: newline). Delimiters and separators accept \\0, \\t and \\xNN',
      ),
      encoding: {
        choices: ENCODINGS,
        default: 'text' as const,
        describe:
          'Input encoding: text (UTF-8, or UTF-16 with a byte order mark), base64 or hex keys and values, raw bytes, ' +
          'or a character set. A file is validated before sending, a stream as it is read',
      },
      partition: int('Send to this partition, regardless of the key', 0),
      'keep-partitions': flag(
        'With --input json: send each record to the partition in its "partition" field',
      ),
      compression: {
        alias: 'z',
        choices: COMPRESSIONS,
        default: 'none' as const,
        describe: 'Compression codec for record batches',
      },
      acks: {
        type: 'string',
        choices: Object.keys(ACKS),
        default: 'all',
        describe: 'Required acknowledgements: all in-sync replicas (all), the leader (1) or none (0)',
      },
      'linger-ms': int('Maximum time to wait for a batch to fill, in milliseconds', 0, 60_000),
      'batch-size': int('Batch size in bytes; a full batch is sent immediately', 1, RECORD_BYTES_MAX),
      'csv-separator': { ...csvSeparatorOption, defaultDescription: 'detected' },
      'skip-lines': int('With --input csv: skip this many lines above the header row', 0),
      spreadsheet: optionalFlag(
        'With --input csv: remove the apostrophes that "consume --format csv" adds; --no-spreadsheet keeps them',
      ),
      'backslash-escapes': optionalFlag(
        'With --input csv: read tab-separated text with escapes instead of quotes, as COPY and "mysql --batch" write it',
      ),
      ...cellOptions,
      schema: text('Encode values with the latest schema of this registry subject'),
      'key-schema': text('Encode keys with the latest schema of this subject'),
      message: text('Full name of the Protobuf message for values (default: the first in the schema)'),
      'key-message': text('Full name of the Protobuf message for keys'),
      schemas: flag('With --input json: encode each key and value with the schema id in its row'),
      'schema-context': text('With --schemas: the registry context of the schema ids, such as .team'),
      'ignore-unknown-fields': flag(
        'Drop the fields that the schema does not declare, instead of rejecting the input',
      ),
    },
    examples: {
      'Encode CSV rows with a schema': '$0 produce orders orders.csv --input csv --schema orders-value',
      'Send a record with a key': "echo 'ATL:12' | $0 produce flights --key-separator :",
      'Copy records with their keys, headers and timestamps':
        '$0 consume a --exit-at-end --format json | $0 produce b --input json',
      'Send a file as one record': '$0 produce images --input whole -H name=map.png < map.png',
    },
    run: produce,
  },
);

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

const PROGRESS_INTERVAL_MS = 200;
const CLEAR_LINE = '\r\x1b[K';

/** Shows a progress line on standard error if it is a terminal. Returns a function that removes the line. */
function showProgress(summary: () => ProduceSummary): () => void {
  if (!process.stderr.isTTY) return () => {};
  const timer = setInterval(() => {
    const { records, bytes, recordsPerSecond } = summary();
    const mebibytes = (bytes / 1024 / 1024).toFixed(1);
    process.stderr.write(`${CLEAR_LINE}${records} records, ${mebibytes} MiB, ${recordsPerSecond} records/s`);
  }, PROGRESS_INTERVAL_MS);
  return () => {
    clearInterval(timer);
    process.stderr.write(CLEAR_LINE);
  };
}

/**
 * Prints a notice with the cause on standard error when the producer has been retrying records for several
 * seconds. Simultaneous reports from different partitions are combined into one line.
 */
function showWaits(producer: Pick<Producer, 'on'>): void {
  let waits: ClientEvents['waiting'][] = [];
  producer.on('waiting', (wait) => {
    waits.push(wait);
    if (waits.length === 1) setImmediate(report);
  });
  const report = () => {
    const records = waits.reduce((sum, wait) => sum + wait.records, 0);
    const seconds = Math.round(Math.max(...waits.map(({ waitedMs }) => waitedMs)) / 1000);
    const reason = waits[0]?.error.message;
    waits = [];
    const line = `${records} records have waited for ${seconds} s and are still being retried: ${reason}`;
    if (process.stderr.isTTY) process.stderr.write(CLEAR_LINE);
    note(line);
  };
}
