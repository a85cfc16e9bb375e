import { asError } from '../../core/platform/as-error.ts';
import { didYouMean } from '../../core/platform/text/nearest.ts';
import { printable } from '../../core/platform/text/printable.ts';
import type { SchemaRegistry } from '../../schemas/serdes/registry-client.ts';
import { command } from '../command.ts';
import { type CommonOptions, flag, keyValues, oneText, repeated } from '../options.ts';
import { say, sayJson, table } from '../output.ts';
import { UsageError } from '../run.ts';

interface Scoped extends CommonOptions {
  readonly subject: string | undefined;
}

type RegistryOf = (options: CommonOptions) => Promise<SchemaRegistry>;

const TEXT_FIELDS = ['compatibility', 'compatibilityGroup', 'alias'];
const JSON_FIELDS = [
  ...['normalize', 'validateFields', 'validateNewSchemas'],
  ...['defaultMetadata', 'overrideMetadata', 'defaultRuleSet', 'overrideRuleSet'],
];
const MODES = ['READWRITE', 'READONLY', 'READONLY_OVERRIDE', 'IMPORT'];

const scopeArgument = {
  type: 'string',
  coerce: oneText('the subject'),
  describe: 'Subject, or a context such as :.team: (default: the whole registry)',
} as const;

/** Defines the commands `odradek schemas config|mode`. */
export const schemaSettingsCommands = (registryOf: RegistryOf) => [
  command('config [subject]', 'Print or change the config of a subject, a context or the registry', {
    parameters: {
      subject: scopeArgument,
      set: {
        ...repeated(
          `field=value; an empty value removes the field. Fields: ${[...TEXT_FIELDS, ...JSON_FIELDS].join(', ')}`,
        ),
        default: [] as string[],
      },
    },
    examples: {
      'Create an alias for a subject': '$0 schemas config orders --set alias=orders-value',
      'Normalize schemas in all subjects': '$0 schemas config --set normalize=true',
    },
    run: async (options) => config(await registryOf(options), options),
  }),
  command('mode [subject]', 'Print or change the mode of a subject, a context or the registry', {
    parameters: {
      subject: scopeArgument,
      set: { type: 'string', nargs: 1, choices: MODES, describe: 'The new mode' },
      force: flag('Switch to IMPORT mode even if schemas exist'),
    },
    examples: { 'Reject new versions': '$0 schemas mode orders-value --set READONLY' },
    run: async (options) => mode(await registryOf(options), options),
  }),
];

async function config(
  registry: SchemaRegistry,
  { subject, set, json }: Scoped & { readonly set: readonly string[] },
): Promise<void> {
  const changes = Object.entries(keyValues(set, '--set')).map(([field, text]) => [
    field,
    fieldValue(field, text),
  ]);
  if (changes.length > 0) await registry.setConfig(Object.fromEntries(changes), subject);
  const { compatibilityLevel, ...others } = await registry.config(subject);
  const inEffect = { compatibility: compatibilityLevel, ...others };
  const rows = Object.entries(inEffect).map(([field, value]) => [
    field,
    typeof value === 'string' ? value : JSON.stringify(value),
  ]);
  if (json) sayJson(inEffect);
  else say(table(['field', 'value'], rows));
}

/**
 * Parses the value of a config field. Unknown fields are rejected here, because the registry would accept
 * them.
 */
function fieldValue(field: string, text: string): unknown {
  const known = [...TEXT_FIELDS, ...JSON_FIELDS];
  if (!known.includes(field))
    throw new UsageError(`--set: unknown field ${printable(field)}${didYouMean(field, known)}`);
  if (text === '') return null;
  try {
    return TEXT_FIELDS.includes(field) ? text : JSON.parse(text);
  } catch (error) {
    throw new UsageError(`--set ${field} requires true, false or a JSON object: ${asError(error).message}`);
  }
}

async function mode(
  registry: SchemaRegistry,
  { subject, set, force, json }: Scoped & { readonly set: string | undefined; readonly force: boolean },
): Promise<void> {
  if (set !== undefined) await registry.setMode(set, subject, { force });
  const inEffect = await registry.mode(subject);
  if (json) sayJson({ subject: subject ?? null, mode: inEffect });
  else say(printable(String(inEffect)));
}
