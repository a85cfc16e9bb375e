import type { Argv } from 'yargs';
import { asError } from '../../core/platform/as-error.ts';
import { LOOKUP_RECORDS_MAX } from '../../core/protocol/messages/lookup-keys.ts';
import { parseJson } from '../../values/json.ts';
import { command } from '../command.ts';
import { explainingTopic, withConnection } from '../connection.ts';
import type { BytesRecord } from '../consume/consume-records.ts';
import { parseFormat } from '../consume/record-format.ts';
import { schemaDeserializer } from '../consume/schema-deserializer.ts';
import { type CommonOptions, flag, int, required, text } from '../options.ts';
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

/** yargs takes a final argument `help` for `--help`, but here it is a key like any other. */
function keepHelpAsKey(cli: Argv, isHelp?: boolean): void {
  if (isHelp && !process.argv.some((word) => /^(-h|--help)$/.test(word)) && process.argv.includes('help'))
    cli.help(false);
}

export const getCommand = command(
  'get <topic> <key>',
  'Look up the newest record of a key, or its last records',
  {
    configure: keepHelpAsKey,
    parameters: {
      topic: required('The topic to read'),
      key: required('The key to look up'),
      last: int(
        'Print the last N records of the key, oldest first, including tombstones',
        1,
        LOOKUP_RECORDS_MAX,
      ),
      format: text('Output format: value (default), json, or a format string as for consume'),
      'isolation-level': {
        choices: ['read_committed', 'read_uncommitted'] as const,
        nargs: 1,
        default: 'read_committed' as const,
        describe: 'read_uncommitted includes the records of open and aborted transactions',
      },
      'key-encoding': {
        choices: ['text', 'hex', 'base64'] as const,
        nargs: 1,
        default: 'text' as const,
        describe: 'The encoding of the key argument',
      },
      'key-schema': text('Encode the key, given as JSON, with the latest schema of this subject'),
      schemas: flag('Decode values with their registry schemas and print them as JSON'),
      'schema-context': text('With --schemas: the registry context of the schema ids, such as .team'),
    },
    examples: {
      'Print the current value, or exit with status 1': '$0 get orders ada/1',
      'Print the history of a key': '$0 get orders ada/1 --last 10 --json',
    },
    run: get,
  },
);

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
