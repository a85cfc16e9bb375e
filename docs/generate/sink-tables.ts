import * as z from 'zod';
import { SINK_ADVICE } from '../../src/connectors/sinks/errors.ts';
import type { KindKeys } from '../../src/connectors/sinks/settings.ts';
import { markdownTable } from './markdown.ts';

/** Lists a sink's config keys, with the defaults and descriptions from their schemas. */
export function sinkKeyTable(keys: KindKeys): string {
  const { properties = {}, required = [] } = z.toJSONSchema(z.object(keys), {
    io: 'input',
    unrepresentable: 'any',
  });
  const rows = Object.entries(properties).map(([name, schema]) => {
    if (typeof schema === 'boolean') throw new Error(`${name} has no schema`);
    const fallback = schema.default === undefined ? '' : `\`${schema.default}\``;
    return [
      `\`${name}\``,
      required.includes(name) ? '(required)' : fallback,
      isFunction(keys[name]) ? 'a function' : valuesOf(schema),
      schema.description ?? '',
    ];
  });
  return markdownTable(['key', 'default', 'values', 'meaning'], rows);
}

const isFunction = (schema: z.ZodType | undefined): boolean => schema?.safeParse(() => '').success ?? false;

function valuesOf({ enum: choices, type, minimum, maximum }: z.core.JSONSchema.BaseSchema): string {
  if (choices) return choices.map((choice) => `\`${choice}\``).join(', ');
  if (type === 'boolean') return '`true`, `false`';
  if (type === 'array') return 'a list';
  if (type === 'object') return 'a map';
  if (type !== 'integer') return type === 'string' ? 'text' : 'text or a list';
  if (minimum === maximum) return `${minimum}`;
  return maximum === Number.MAX_SAFE_INTEGER ? `${minimum} or more` : `${minimum} to ${maximum}`;
}

/** The codes of a `SinkError` or a `SourceError`. */
export function sinkErrorTable(remedies: Readonly<Record<string, string>> = SINK_ADVICE): string {
  return markdownTable(
    ['code', 'what to do'],
    Object.entries(remedies).map(([code, advice]) => [`\`${code}\``, advice]),
  );
}
