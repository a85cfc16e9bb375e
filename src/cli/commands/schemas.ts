import { lineDiff } from '../../core/platform/text/line-diff.ts';
import { printable } from '../../core/platform/text/printable.ts';
import type { SchemaType } from '../../schemas/registry/formats/format.ts';
import type { SchemaRegistry, SchemaText } from '../../schemas/serdes/registry-client.ts';
import { command, commandGroup } from '../command.ts';
import {
  type CommonOptions,
  expandHome,
  flag,
  integer,
  keyValues,
  NUMERIC,
  oneText,
  repeated,
  required,
} from '../options.ts';
import { say, sayJson, table } from '../output.ts';
import { UsageError } from '../run.ts';
import { indentedJson, readSchemaFile } from '../schema-file.ts';
import { registryUrl } from '../schema-values.ts';
import { schemaSettingsCommands } from './schema-settings.ts';

interface OfSubject extends CommonOptions {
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

const aVersion = {
  ...NUMERIC,
  coerce: integer('the version', 1, 2 ** 31 - 1),
  describe: 'Version number',
} as const;

const optionalSubject = {
  type: 'string',
  coerce: oneText('the subject'),
  describe: 'Subject name, such as orders-value for the values of the topic orders',
} as const;

const requiredSubject = { ...optionalSubject, demandOption: true } as const;

const fileParameters = {
  subject: requiredSubject,
  file: {
    ...required('An .avsc, .proto or .json file'),
    coerce: (path: unknown) => expandHome(String(path)),
  },
  type: {
    type: 'string',
    choices: Object.values(TYPES),
    describe: 'Schema type (default: inferred from the file extension)',
  },
  reference: { ...repeated('Reference to another schema: name=subject:version'), default: [] as string[] },
  metadata: {
    ...repeated('Metadata property, as key=value (default: the properties of the latest version)'),
    default: [] as string[],
  },
} as const;

export const schemasCommand = commandGroup(
  'schemas',
  'Manage schemas in the built-in schema registry',
  [
    ...schemaSettingsCommands(registryOf),
    command('list [subject]', 'List all subjects, or the versions of a subject', {
      parameters: { subject: optionalSubject },
      run: list,
    }),
    command('show <subject> [number]', 'Print a schema (default: the latest version)', {
      parameters: { subject: requiredSubject, number: aVersion },
      run: show,
    }),
    command('register <subject> <file>', 'Register a schema if it is compatible', {
      parameters: fileParameters,
      examples: {
        'Register the value schema of the topic orders': '$0 schemas register orders-value order.avsc',
      },
      run: register,
    }),
    command('check <subject> <file>', 'Check whether a schema is compatible, and list any conflicts', {
      parameters: fileParameters,
      run: check,
    }),
    command('diff <subject> <from> [to]', 'Show the differences between two versions', {
      parameters: { subject: requiredSubject, from: { ...aVersion, demandOption: true }, to: aVersion },
      run: diff,
    }),
    command('compatibility [subject] [level]', 'Print or set the compatibility level', {
      parameters: {
        subject: optionalSubject,
        level: { type: 'string', describe: 'Compatibility level, such as BACKWARD, FULL_TRANSITIVE or NONE' },
      },
      examples: { 'Set the level of one subject': '$0 schemas compatibility orders-value FULL' },
      run: compatibility,
    }),
    command(
      'delete <subject> [number]',
      'Soft-delete a subject or version; schema ids stay valid until a permanent delete',
      {
        parameters: {
          subject: requiredSubject,
          number: aVersion,
          permanent: flag('Permanently delete a soft-deleted subject or version'),
        },
        run: remove,
      },
    ),
  ],
  'list, show, register, check, diff, compatibility, config, mode or delete',
);

/** Returns a client for the schema registry on the bootstrap nodes. */
async function registryOf({ bootstrap }: CommonOptions): Promise<SchemaRegistry> {
  const { SchemaRegistry: Client } = await import('../../schemas/serdes/registry-client.ts');
  return new Client({ url: registryUrl(bootstrap) });
}

async function list(options: CommonOptions & { readonly subject: string | undefined }): Promise<void> {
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
  else say(`Registered ${printable(subject)} with the id ${id}.`);
}

async function check(options: WithFile): Promise<void> {
  const { subject, json } = options;
  const obstacles = await (await registryOf(options)).check(subject, schemaIn(options));
  if (json) sayJson({ subject, compatible: obstacles.length === 0, obstacles });
  else
    say(
      obstacles.length === 0
        ? `The schema is compatible with ${printable(subject)}.`
        : obstacles.map(printable).join('\n'),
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
  options: CommonOptions & { readonly subject: string | undefined; readonly level: string | undefined },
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
      `${permanent ? 'Deleted' : 'Soft-deleted'} version${versions.length === 1 ? '' : 's'} ${versions.join(', ')} of ${printable(subject)}.`,
    );
}

function schemaIn({ file, type, reference, metadata }: WithFile): SchemaText {
  const schemaType = type ?? TYPES[file.toLowerCase().split('.').at(-1) ?? ''];
  if (!schemaType)
    throw new UsageError(`${file}: specify the schema type with --type AVRO, JSON or PROTOBUF`);
  const references = reference.map((written) => {
    const [, name, subject, version] = /^(.+?)=(.+):(\d+)$/.exec(written) ?? [];
    if (!name || !subject) throw new UsageError(`--reference must be name=subject:version, not "${written}"`);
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

/** Formats a schema with its metadata and rules, because two versions may differ only in those. */
function withContract(version: SchemaText): string {
  const { metadata, ruleSet } = version;
  return (
    pretty(version) + (metadata || ruleSet ? `\n${JSON.stringify({ metadata, ruleSet }, undefined, 2)}` : '')
  );
}

/** Pretty-prints a schema. */
const pretty = ({ schema, schemaType }: SchemaText): string =>
  schemaType === 'PROTOBUF' ? schema.trimEnd() : indentedJson(schema);
