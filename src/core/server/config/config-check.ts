import type * as z from 'zod';
import { registerTwin } from '../../platform/process/twin-classes.ts';
import { nearest } from '../../platform/text/nearest.ts';
import { HIDDEN, keyWithoutValue, mayHoldPassword, withoutPasswords } from '../../platform/text/passwords.ts';
import { configSchema, type NodeConfig, type NodeConfigInput } from './config.ts';
import { type ConfigKey, configKey, keysIn, nearestKey } from './config-keys.ts';
import { unitsOf, withUnit } from './config-values.ts';

/** The configuration is invalid. The message has one line per invalid key, with the expected value. */
export class ConfigError extends Error {
  override readonly name = 'ConfigError';
  readonly code = 'INVALID_CONFIG';

  constructor(message: string, options?: ErrorOptions) {
    super(withoutPasswords(message), options);
  }
}
registerTwin('ConfigError', ConfigError);

/** A validation error for one config key. */
export interface ConfigProblem {
  readonly name: string;
  readonly message: string;
}

/** Checks a configuration and fills in the defaults. @throws ConfigError naming every key that is wrong. */
export function nodeConfig(input: unknown): NodeConfig {
  const result = checkConfig(input);
  if ('config' in result) return result.config;
  throw new ConfigError(result.problems.map(({ message }) => message).join('\n'));
}

/** Checks a configuration like `nodeConfig`, but returns the problems by key instead of throwing. */
export function checkConfig(input: unknown): { config: NodeConfig } | { problems: ConfigProblem[] } {
  // `jitless` stops Zod from compiling the schema into a faster parser. A config is parsed only once, so
  // compiling would cost more time than it saves.
  const result = configSchema.safeParse(input, { jitless: true });
  if (result.success) return { config: withEditionLimits(result.data, input as NodeConfigInput) };
  return { problems: result.error.issues.flatMap((issue) => problems(issue, input)) };
}

/** Kafka allows 32,767 bytes, but `groupsMax` such ids would not fit in a node's memory. */
const EDITION_GROUP_ID_BYTES_MAX = 1024;

function withEditionLimits(config: NodeConfig, { limits }: NodeConfigInput): NodeConfig {
  if (config.edition === undefined || limits?.groupIdBytesMax !== undefined) return config;
  return { ...config, limits: { ...config.limits, groupIdBytesMax: EDITION_GROUP_ID_BYTES_MAX } };
}

/** Builds the error message for an unknown config key, with a suggestion. */
export function unknownKey(name: string): string {
  const [inside] = keysIn(name);
  if (inside !== undefined) return `${name} is a section; one of its keys is ${inside}`;
  const similar = nearestKey(name);
  return `${keyWithoutValue(name)} is an unknown key${similar === undefined ? '' : `; did you mean ${similar}?`}`;
}

function problems(issue: z.core.$ZodIssue, input: unknown): ConfigProblem[] {
  const path = issue.path.map(String);
  if (issue.code === 'unrecognized_keys') {
    return issue.keys.map((key) => {
      const name = [...path, key].join('.');
      return { name, message: unknownKey(name) };
    });
  }
  const key = keyAt(path);
  if (!key) {
    const name = path.join('.');
    const problem = issue.code === 'custom' ? `: ${issue.message}` : ' must be a map of keys and values';
    return [{ name, message: `${name || 'a config'}${problem}` }];
  }
  const { name } = key;
  const value = valueAt(input, name);
  if (issue.code === 'custom') {
    const message = mayHoldPassword(`${JSON.stringify(value)}`)
      ? issue.message.replace(/".*"/s, HIDDEN)
      : issue.message;
    return [{ name, message: `${name}: ${message}` }];
  }
  if (Array.isArray(value) && typeof issue.path.at(-1) === 'number') {
    const entry = shownValue(key, valueAt(input, path.join('.')));
    return [
      {
        name,
        message: `${name} has ${entry ? `the invalid entry ${entry}` : 'an invalid entry'} (${issue.message})`,
      },
    ];
  }
  return [{ name, message: value === undefined ? missing(key) : wrongValue(key, value, issue) }];
}

/** Returns the config key that a validation error refers to. The path may continue into a list element. */
function keyAt(path: readonly string[]): ConfigKey | undefined {
  for (let length = path.length; length > 0; length--) {
    const key = configKey(path.slice(0, length).join('.'));
    if (key) return key;
  }
  return undefined;
}

function valueAt(input: unknown, name: string): unknown {
  let value = input;
  for (const part of name.split('.')) {
    value = typeof value === 'object' && value ? Reflect.get(value, part) : undefined;
  }
  return value;
}

function missing({ name, env, description }: ConfigKey): string {
  return `${name} is missing; set it in the file, with ${env} or with --set ${name}=... (${description})`;
}

/** Returns undefined for a value that may be a secret. */
function shownValue({ isSecret }: ConfigKey, value: unknown): string | undefined {
  const text = `${JSON.stringify(value)}`;
  return isSecret || mayHoldPassword(text) ? undefined : text;
}

function wrongValue(key: ConfigKey, value: unknown, issue: z.core.$ZodIssue): string {
  const { name, type, expects } = key;
  const text = shownValue(key, value);
  const isHidden = text === undefined;
  const isNumber = type === 'integer' && typeof value === 'number' && !isHidden;
  const shown = isNumber ? shownNumber(key, value) : (text ?? 'the given value');
  const nearby = nearestValue(key, value);
  const rest = nearby === undefined ? '' : `; did you mean ${nearby}?`;
  if (type === 'text' || type === 'list') {
    const isUnquoted = typeof value === 'number' || typeof value === 'boolean';
    const quoted = isUnquoted ? `; write ${isHidden ? 'it in quotes' : `"${value}"`}` : '';
    const detail = issue.code === 'invalid_type' ? '' : ` (${issue.message})`;
    return `${name} must be ${expects}, not ${shown}${detail}${quoted}`;
  }
  const units = typeof value === 'string' && /\d/.test(value) ? unitsOf(key) : undefined;
  const hint = units && !nearby ? `; valid units are ${[...units.keys()].join(', ')}` : '';
  return `${name} must be ${expects}, not ${shown}${rest}${hint}`;
}

/** Shows a duration or size with its unit too, as in `11m (660000)`, because the check sees only the parsed number. */
function shownNumber(key: ConfigKey, value: number): string {
  const short = withUnit(key, value)?.replace(' ', '');
  return short ? `${short} (${value})` : String(value);
}

/** Returns the valid value closest to an invalid config value, or undefined if there is nothing to suggest. */
function nearestValue(key: ConfigKey, value: unknown): string | undefined {
  const { type, choices, min, max } = key;
  if (type === 'integer' && typeof value === 'number')
    return shownNumber(key, Math.min(Math.max(Math.round(value), min), max));
  return type === 'choice' ? nearest(String(value), choices) : undefined;
}
