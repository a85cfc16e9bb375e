import type { Argv } from 'yargs';
import { asError } from '../../platform/as-error.ts';
import { LOOKUP_RECORDS_MAX } from '../../protocol/messages/lookup-keys.ts';
import { parseJson } from '../../values/json.ts';
import { explainingTopic, withConnection } from '../connection.ts';
import type { BytesRecord } from '../consume/consume-records.ts';
import { parseFormat } from '../consume/record-format.ts';
import { schemaDeserializer } from '../consume/schema-deserializer.ts';
import { type CommonOptions, example, integer, NUMERIC, oneText } from '../options.ts';
import { noteOnce } from '../output.ts';
import { bytesFromJson } from '../record-json.ts';
import { UsageError } from '../run.ts';
import { typedSchemas } from '../schema-values.ts';

interface GetOptions extends CommonOptions {
  readonly topic: string;
  readonly key: string;
  readonly last: number | undefined;
  readonly format: string | undefined;
  readonly isolationLevel: 'read_committed' | 'read_uncommitted';
  readonly keyEncoding: 'text' | 'hex' | 'base64';
  readonly keySchema: string | undefined;
  readonly schemas: boolean;
  readonly schemaContext: string | undefined;
}

const text = (name: string, describe: string) =>
  ({ type: 'string', nargs: 1, coerce: oneText(name), describe }) as const;

/** Defines the command `odradek get TOPIC KEY`. */
export function getCommand(cli: Argv<CommonOptions>): Argv<CommonOptions> {
  return cli.command(
    'get <topic> <key>',
    'Look up the newest record of a key, or its last records',
    (command: Argv<CommonOptions>, isHelp?: boolean) =>
      // yargs takes a final argument `help` for `--help`, but here it is a key like any other.
      (isHelp && !process.argv.some((word) => /^(-h|--help)$/.test(word)) && process.argv.includes('help')
        ? command.help(false)
        : command
      )
        .positional('topic', { type: 'string', demandOption: true, describe: 'The topic to read' })
        .positional('key', { type: 'string', demandOption: true, describe: 'The key to look up' })
        .option('last', {
          ...NUMERIC,
          nargs: 1,
          coerce: integer('--last', 1, LOOKUP_RECORDS_MAX),
          describe: 'Print the last N records of the key, oldest first, including tombstones',
        })
        .option(
          'format',
          text('--format', 'Output format: value (default), json, or a format string as for consume'),
        )
        .option('isolation-level', {
          choices: ['read_committed', 'read_uncommitted'] as const,
          nargs: 1,
          default: 'read_committed' as const,
          describe: 'read_uncommitted includes the records of open and aborted transactions',
        })
        .option('key-encoding', {
          choices: ['text', 'hex', 'base64'] as const,
          nargs: 1,
          default: 'text' as const,
          describe: 'The encoding of the key argument',
        })
        .option(
          'key-schema',
          text('--key-schema', 'Encode the key, given as JSON, with the latest schema of this subject'),
        )
        .option('schemas', {
          type: 'boolean',
          default: false,
          describe: 'Decode values with their registry schemas and print them as JSON',
        })
        .option(
          'schema-context',
          text('--schema-context', 'With --schemas: the registry context of the schema ids, such as .team'),
        )
        .example(example('$0 get orders ada/1', 'Print the current value, or exit with status 1'))
        .example(example('$0 get orders ada/1 --last 10 --json', 'Print the history of a key')),
    get,
  );
}

async function get(options: GetOptions): Promise<void> {
  const { bootstrap, topic, last, isolationLevel, schemaContext } = options;
  if (schemaContext !== undefined && !options.schemas)
    throw new UsageError('--schema-context requires --schemas');
  if (options.format === 'csv') throw new UsageError('--format csv is available only in consume');
  const format = parseFormat(options.json ? 'json' : (options.format ?? 'value'));
  const key = await keyOf(options);
  const value = options.schemas
    ? schemaDeserializer(await typedSchemas(bootstrap, schemaContext), 'value', 'iso', noteOnce())
    : { deserialize: (bytes: Uint8Array) => bytes };
  const records = await withConnection(bootstrap, ({ client }) =>
    explainingTopic(topic, async () => {
      if (last !== undefined) return client.getLast(topic, key, last, { value, isolationLevel });
      const record = await client.get(topic, key, { value, isolationLevel });
      return record ? [record] : [];
    }),
  );
  if (records.length === 0)
    throw new Error(
      `topic "${topic}" has no ${last === undefined ? 'value' : 'record'} for the key "${options.key}"`,
    );
  process.stdout.write(format(records.map((record): BytesRecord => ({ ...record, key }))));
}

async function keyOf({ bootstrap, key, keyEncoding, keySchema }: GetOptions): Promise<Uint8Array> {
  if (keySchema !== undefined && keyEncoding !== 'text')
    throw new UsageError('--key-schema cannot be combined with --key-encoding');
  if (keySchema === undefined && keyEncoding === 'text') return Buffer.from(key);
  const encoder =
    keySchema === undefined
      ? undefined
      : await (await typedSchemas(bootstrap, undefined)).encoder(keySchema, { isKey: true });
  try {
    return encoder
      ? encoder.encode(parseJson(key))
      : (bytesFromJson(new Map([[keyEncoding, key]]), 'key') as Uint8Array);
  } catch (error) {
    throw new UsageError(encoder ? `key: ${asError(error).message}` : `the key is not valid ${keyEncoding}`);
  }
}
