import * as z from 'zod';
import { nearest } from '../../platform/text/nearest.ts';
import { configSchema } from './config.ts';

/** The description of one config key, used for parsing, error messages and the reference manual. */
export interface ConfigKey {
  /**
   * The dotted name, such as `limits.requestBytesMax`. `NAME` is a placeholder for a user-defined section
   * name, as in `listeners.NAME.port`.
   */
  readonly name: string;
  /** The environment variable that sets the key, such as `ODRADEK_LIMITS_REQUEST_BYTES_MAX`. */
  readonly env: string;
  readonly type: 'text' | 'integer' | 'flag' | 'choice' | 'list';
  /** The valid values, worded to follow "must be": `an integer from 0 to 65535`. */
  readonly expects: string;
  /** The default value; undefined when there is none. */
  readonly default: unknown;
  readonly required: boolean;
  readonly description: string;
  /** True if the key holds a secret, whose value is never displayed. */
  readonly isSecret: boolean;
  /** `min` and `max` are the inclusive bounds of an integer key. */
  readonly min: number;
  readonly max: number;
  /** The allowed values of a key of type `choice` or `flag`. */
  readonly choices: readonly string[];
}

export const ENV_PREFIX = 'ODRADEK_';
const CHOSEN_NAME = 'NAME';

type JsonSchema = z.core.JSONSchema.JSONSchema;

/**
 * Caches the keys by top-level property. They are derived lazily, because that is slow and startup needs only
 * a few.
 */
const known = new Map<string, readonly ConfigKey[]>();

function keysUnder(property: string): readonly ConfigKey[] {
  const { shape } = configSchema;
  if (!Object.hasOwn(shape, property)) return [];
  let keys = known.get(property);
  if (!keys) {
    const alone = z.object({ [property]: shape[property as keyof typeof shape] });
    keys = leaves(z.toJSONSchema(alone, { io: 'input' }));
    known.set(property, keys);
  }
  return keys;
}

/** Returns all config keys by dotted name, in schema order. Sections, such as `limits`, are not included. */
export function configKeys(): ReadonlyMap<string, ConfigKey> {
  return new Map(
    Object.keys(configSchema.shape)
      .flatMap(keysUnder)
      .map((key) => [key.name, key]),
  );
}

/** Looks up a key by name, including keys in user-defined sections such as `listeners.external.port`. */
export function configKey(name: string): ConfigKey | undefined {
  const keys = keysUnder(name.split('.', 1)[0] ?? '');
  const found = keys.find((each) => each.name === name) ?? keys.find((each) => isNamedBy(name, each.name));
  return found && { ...found, name, env: envOf(name) };
}

/** Returns the config key that an environment variable, such as `ODRADEK_LISTENERS_EXTERNAL_PORT`, sets. */
export function keyOfVariable(variable: string): ConfigKey | undefined {
  for (const key of configKeys().values()) {
    if (key.env === variable) return key;
    const [before, after] = key.env.split(`_${CHOSEN_NAME}_`);
    const chosen = after && new RegExp(`^${before}_([A-Z0-9]+)_${after}$`).exec(variable)?.[1];
    if (chosen) return configKey(key.name.replace(CHOSEN_NAME, chosen.toLowerCase()));
  }
  return undefined;
}

/** Returns the dotted names of all config sections, such as `limits` and `security.tls`. */
function configSections(): readonly string[] {
  const names = [...configKeys().keys()].flatMap((name) => {
    const sections = name.split('.').slice(0, -1);
    return sections.map((_, index) => sections.slice(0, index + 1).join('.'));
  });
  return [...new Set(names)];
}

/** Returns the key names in a built-in or user-defined section, or an empty list if there is no such section. */
export function keysIn(section: string): string[] {
  const depth = section.split('.').length;
  return keysUnder(section.split('.', 1)[0] ?? '').flatMap((key) => {
    const parts = key.name.split('.');
    const inside = parts.slice(depth);
    const isInside = inside.length > 0 && isNamedBy(section, parts.slice(0, depth).join('.'));
    return isInside ? [[section, ...inside].join('.')] : [];
  });
}

function isNamedBy(name: string, pattern: string): boolean {
  const parts = name.split('.');
  const known = pattern.split('.');
  const fits = (part: string, at: number) =>
    part === CHOSEN_NAME ? /^[a-z][\w-]*$/i.test(parts[at] ?? '') : part === parts[at];
  return parts.length === known.length && known.every(fits);
}

/**
 * Suggests the key or section close to a misspelled name. It also finds a key that is in the wrong section.
 */
export function nearestKey(name: string): string | undefined {
  const aliases = new Map([...configKeys().keys()].map((key) => [key.split('.').at(-1) ?? key, key]));
  for (const known of [...configSections(), ...configKeys().keys()]) aliases.set(known, known);
  const leaf = name.split('.').at(-1) ?? name;
  const siblings = keysIn(name.split('.').slice(0, -1).join('.'));
  if (aliases.has(leaf)) return aliases.get(leaf);
  // The name of the section would make all of its keys seem close.
  const section = name.slice(0, name.length - leaf.length);
  const sibling = nearest(
    leaf,
    siblings.map((key) => key.slice(section.length)),
  );
  if (sibling !== undefined) return section + sibling;
  return aliases.get(nearest(name, aliases.keys()) ?? '');
}

function leaves(schema: JsonSchema, prefix = ''): ConfigKey[] {
  return Object.entries(schema.properties ?? {}).flatMap(([property, child]) => {
    if (typeof child === 'boolean') return [];
    const name = `${prefix}${property}`;
    if (typeof child.additionalProperties === 'object')
      return leaves(child.additionalProperties, `${name}.${CHOSEN_NAME}.`);
    if (child.type === 'object') return leaves(child, `${name}.`);
    return [keyOf(name, child, schema.required?.includes(property) ?? false)];
  });
}

function envOf(name: string): string {
  const words = name.replace(/([a-z0-9])([A-Z])/g, '$1_$2').replaceAll('.', '_');
  return ENV_PREFIX + words.toUpperCase();
}

/** Returns the unit of a plain number, which is a word anywhere in the last part of the key's name. */
export function baseUnitOf(name: string): 'milliseconds' | 'bytes' | undefined {
  const words = envOf(name.slice(name.lastIndexOf('.') + 1)).split('_');
  if (words.includes('MS')) return 'milliseconds';
  return words.includes('BYTES') ? 'bytes' : undefined;
}

function keyOf(name: string, schema: JsonSchema, required: boolean): ConfigKey {
  const { minimum: min = Number.MIN_SAFE_INTEGER, maximum: max = Number.MAX_SAFE_INTEGER } = schema;
  const common = {
    name,
    env: envOf(name),
    default: schema.default,
    required,
    description: schema.description ?? '',
    isSecret: schema.writeOnly ?? false,
    min,
    max,
    choices: schema.type === 'boolean' ? ['true', 'false'] : (schema.enum ?? []).map(String),
  };
  const unit = baseUnitOf(name);
  if (common.choices.length > 0) {
    const type = schema.type === 'boolean' ? 'flag' : 'choice';
    return { ...common, type, expects: common.choices.join(' or ') };
  }
  if (schema.type === 'integer')
    return {
      ...common,
      type: 'integer',
      expects: `an integer${unit ? ` of ${unit}` : ''} from ${min} to ${max}`,
    };
  if (schema.type === 'array') return { ...common, type: 'list', expects: 'a list' };
  return { ...common, type: 'text', expects: 'a string' };
}
