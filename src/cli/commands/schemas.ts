import type { Argv } from 'yargs';
import { lineDiff } from '../../platform/text/line-diff.ts';
import { printable } from '../../platform/text/printable.ts';
import type { SchemaType } from '../../registry/formats/format.ts';
import type { SchemaRegistry, SchemaText } from '../../schema/registry-client.ts';
import { expandHome, integer, keyValues, oneText } from '../options.ts';
import { say, sayJson, table } from '../output.ts';
import { UsageError } from '../run.ts';
import { indentedJson, readSchemaFile } from '../schema-file.ts';
import { registryUrl } from '../schema-values.ts';
import { schemaSettingsCommands } from './schema-settings.ts';

interface Common {
  readonly bootstrap: string;
  readonly json: boolean;
}

interface OfSubject extends Common {
  readonly subject: string;
}

interface WithFile extends OfSubject {
  readonly file: string;
  readonly type: SchemaType | undefined;
  readonly reference: readonly string[];
  readonly metadata: readonly string[];
}

interface Compared extends OfSubject {
  readonly from: number;
  readonly to: number | undefined;
}

const TYPES: Readonly<Record<string, SchemaType>> = { avsc: 'AVRO', proto: 'PROTOBUF', json: 'JSON' };

/** `odradek schemas register|list|show|check|diff|delete|compatibility|config|mode`. */
export function schemasCommand(cli: Argv<Common>): Argv<Common> {
  return cli.command('schemas', 'Schemas of the registry that every node is', (schemas) =>
    schemaSettingsCommands(schemas, registryOf)
      .command('list [subject]', 'List the subjects, or the versions of one', ofSubject(false), list)
      .command(
        'show <subject> [number]',
        'Print a schema, the latest unless a version is named',
        (command: Argv<Common>) => ofSubject(true)(command).positional('number', aVersion),
        show,
      )
      .command(
        'register <subject> <file>',
        'Register a schema, if the subject takes it',
        (command: Argv<Common>) =>
          withFile(command).example(
            '$0 schemas register orders-value order.avsc',
            'For the values of orders',
          ),
        register,
      )
      .command(
        'check <subject> <file>',
        'Tell if the subject would take a schema, and why not',
        withFile,
        check,
      )
      .command(
        'diff <subject> <from> [to]',
        'Print the lines that two versions differ in',
        (command: Argv<Common>) =>
          ofSubject(true)(command)
            .positional('from', { ...aVersion, demandOption: true })
            .positional('to', aVersion) as Argv<Compared>,
        diff,
      )
      .command(
        'compatibility [subject] [level]',
        'Print or set who must be able to read what',
        (command: Argv<Common>) =>
          ofSubject(false)(command)
            .positional('level', { type: 'string', describe: 'Such as BACKWARD, FULL_TRANSITIVE or NONE' })
            .example('$0 schemas compatibility orders-value FULL', 'For one subject'),
        compatibility,
      )
      .command(
        'delete <subject> [number]',
        'Hide a subject or a version; its id goes on working until it is deleted for good',
        (command: Argv<Common>) =>
          ofSubject(true)(command).positional('number', aVersion).option('permanent', {
            type: 'boolean',
            default: false,
            describe: 'Delete for good what is hidden',
          }),
        remove,
      )
      .demandCommand(
        1,
        'Name what to do: list, show, register, check, diff, compatibility, config, mode or delete',
      ),
  );
}

const aVersion = {
  type: 'string',
  coerce: integer('the version', 1, 2 ** 31 - 1),
  describe: 'The number of the version',
} as const;

const ofSubject = (isNeeded: boolean) => (command: Argv<Common>) =>
  command.positional('subject', {
    type: 'string',
    demandOption: isNeeded,
    coerce: oneText('the subject'),
    describe: 'Such as orders-value for the values of the topic orders',
  }) as Argv<OfSubject>;

const withFile = (command: Argv<Common>) =>
  ofSubject(true)(command)
    .positional('file', {
      type: 'string',
      demandOption: true,
      coerce: (path: unknown) => expandHome(String(path)),
      describe: 'An .avsc, .proto or .json file',
    })
    .option('type', {
      type: 'string',
      choices: Object.values(TYPES),
      describe: 'The language; by the end of the file name unless set',
    })
    .option('reference', {
      type: 'string',
      array: true,
      nargs: 1,
      default: [] as string[],
      describe: 'A schema that this one uses: name=subject:version',
    })
    .option('metadata', {
      type: 'string',
      array: true,
      nargs: 1,
      default: [] as string[],
      describe: 'A metadata property, key=value; those of the latest version if none is given',
    }) as unknown as Argv<WithFile>;

/** The registry of the nodes to ask first. */
async function registryOf({ bootstrap }: Common): Promise<SchemaRegistry> {
  const { SchemaRegistry: Client } = await import('../../schema/registry-client.ts');
  return new Client({ url: registryUrl(bootstrap) });
}

async function list(options: Common & { readonly subject: string | undefined }): Promise<void> {
  const registry = await registryOf(options);
  const { subject, json } = options;
  const subjects = subject === undefined ? await registry.subjects() : [subject];
  const found = await Promise.all(
    subjects.map(async (name) => {
      const versions = await registry.versions(name);
      const shown = subject === undefined ? versions.slice(-1) : versions;
      return Promise.all(shown.map((version) => registry.version(name, version)));
    }),
  );
  const rows = found.flat().map(({ subject: name, version, id, schemaType = 'AVRO' }) => ({
    subject: name,
    version,
    id,
    schemaType,
  }));
  if (json) sayJson(rows);
  else
    say(
      table(
        ['subject', 'version', 'id', 'type'],
        rows.map((row) => Object.values(row)),
      ),
    );
}

async function show(options: OfSubject & { readonly number: number | undefined }): Promise<void> {
  const found = await (await registryOf(options)).version(options.subject, options.number);
  if (options.json) sayJson(found);
  else say(pretty(found));
}

async function register(options: WithFile): Promise<void> {
  const { subject, json } = options;
  const id = await (await registryOf(options)).register(subject, schemaIn(options));
  if (json) sayJson({ subject, id });
  else say(`${printable(subject)} has it under the id ${id}.`);
}

async function check(options: WithFile): Promise<void> {
  const { subject, json } = options;
  const obstacles = await (await registryOf(options)).check(subject, schemaIn(options));
  if (json) sayJson({ subject, compatible: obstacles.length === 0, obstacles });
  else
    say(
      obstacles.length === 0 ? `${printable(subject)} would take it.` : obstacles.map(printable).join('\n'),
    );
  if (obstacles.length > 0) process.exitCode = 1;
}

async function diff(options: Compared): Promise<void> {
  const registry = await registryOf(options);
  const [before, after] = await Promise.all([
    registry.version(options.subject, options.from),
    registry.version(options.subject, options.to),
  ]);
  const lines = lineDiff(withContract(before), withContract(after));
  if (options.json) sayJson({ from: before.version, to: after.version, lines });
  else say(lines.length === 0 ? 'no difference' : lines.join('\n'));
}

async function compatibility(
  options: Common & { readonly subject: string | undefined; readonly level: string | undefined },
): Promise<void> {
  const registry = await registryOf(options);
  const { subject, level, json } = options;
  if (level !== undefined) await registry.setCompatibility(level, subject);
  const holds = await registry.compatibility(subject);
  if (json) sayJson({ subject: subject ?? null, compatibility: holds });
  else say(printable(String(holds)));
}

async function remove(
  options: OfSubject & { readonly number: number | undefined; readonly permanent: boolean },
): Promise<void> {
  const { subject, number: version, permanent, json } = options;
  const versions = await (await registryOf(options)).delete(subject, {
    ...(version === undefined ? {} : { version }),
    permanent,
  });
  if (json) sayJson({ subject, versions, permanent });
  else
    say(
      `${permanent ? 'Deleted' : 'Hid'} version${versions.length === 1 ? '' : 's'} ${versions.join(', ')} of ${printable(subject)}.`,
    );
}

function schemaIn({ file, type, reference, metadata }: WithFile): SchemaText {
  const schemaType = type ?? TYPES[file.toLowerCase().split('.').at(-1) ?? ''];
  if (!schemaType) throw new UsageError(`${file}: name its language with --type AVRO, JSON or PROTOBUF`);
  const references = reference.map((written) => {
    const [, name, subject, version] = /^(.+?)=(.+):(\d+)$/.exec(written) ?? [];
    if (!name || !subject) throw new UsageError(`--reference takes name=subject:version, not "${written}"`);
    return { name, subject, version: Number(version) };
  });
  const schema = readSchemaFile(file, schemaType);
  return {
    schema,
    schemaType,
    ...(references.length > 0 && { references }),
    ...(metadata.length > 0 && { metadata: { properties: keyValues(metadata, '--metadata') } }),
  };
}

/** Two versions can differ in their metadata or rules alone. */
function withContract(version: SchemaText): string {
  const { metadata, ruleSet } = version;
  return (
    pretty(version) + (metadata || ruleSet ? `\n${JSON.stringify({ metadata, ruleSet }, undefined, 2)}` : '')
  );
}

/** A schema with a line for each of its parts. */
const pretty = ({ schema, schemaType }: SchemaText): string =>
  schemaType === 'PROTOBUF' ? schema.trimEnd() : indentedJson(schema);
