/**
 * Reads a node's configuration from its sources: a file (YAML), `ODRADEK_*` environment variables and
 * `--set`. A later source overrides the earlier ones. Every problem is reported together with the place where
 * the value was written.
 */
import { isMap, isScalar, type YAMLMap } from 'yaml';
import {
  ConfigTextError,
  type ConfigYaml,
  type Environment,
  hasVariables,
  parseYaml,
  withVariables,
  writtenText,
} from '../../platform/text/config-yaml.ts';
import { didYouMean } from '../../platform/text/nearest.ts';
import { HIDDEN, keyWithoutValue, mayHoldPassword } from '../../platform/text/passwords.ts';
import type { NodeConfig, Placeholders } from './config.ts';
import { ConfigError, checkConfig, unknownKey } from './config-check.ts';
import { configKey, configKeys, ENV_PREFIX, keyOfVariable, keysIn, nearestKey } from './config-keys.ts';
import { type DirectoryKind, placeholdersOf, placeholderWarnings } from './config-placeholders.ts';
import { expandHome, valueOfText } from './config-values.ts';

/** The environment variable with the path of the config file. It is not a config key. */
export const CONFIG_FILE_ENV = `${ENV_PREFIX}CONFIG`;
/** `ODRADEK_*` variables that other code reads and that are not config keys. */
const FOREIGN_ENV: ReadonlySet<string> = new Set([
  CONFIG_FILE_ENV,
  ...[
    'BOOTSTRAP',
    'ONE_ADDRESS',
    'USER',
    'PASSWORD',
    'TOKEN',
    'TOKEN_FILE',
    'SUPERVISED',
    'LOCAL_NODES',
    'MEMORY_MIB',
    'STOP_FILE',
    'CONNECTOR_HEALTH_PORT',
  ].map((name) => ENV_PREFIX + name),
]);

export interface ConfigSources {
  /** A command's own defaults, each as `key=value`. Every other source overrides them. */
  readonly defaults?: readonly string[] | undefined;
  /** The config file: its name for messages, and its text. */
  readonly file?: { readonly name: string; readonly text: string } | undefined;
  /** The environment of the process. The file can refer to any variable, and those with `ODRADEK_` set keys. */
  readonly env?: Environment;
  /** The values of `--set`, each as `key=value`. */
  readonly set?: readonly string[];
  /** Inspects a data directory. By default, every directory is empty. */
  kindOf?(dataDir: string): DirectoryKind;
}

export interface ResolvedConfig {
  readonly config: NodeConfig;
  /**
   * The place where each key was set, by name: `node.yaml:3`, `ODRADEK_PORT` or `--set`. Keys that no source
   * sets are left out.
   */
  readonly origins: ReadonlyMap<string, string>;
  readonly placeholders: Placeholders;
  readonly warnings: readonly string[];
}

/** One key's value from one source. An undefined value unsets the value from an earlier source. */
interface Setting {
  readonly name: string;
  readonly value: unknown;
  readonly origin: string;
  /** The value with its placeholders, if it is from the file and refers to variables. */
  readonly literal?: unknown;
  /** Set if one of those variables is not set. */
  readonly problem?: string;
}

/**
 * Reads, merges and validates all sources. @throws ConfigError with one line per problem, including its
 * location
 */
export function resolveConfig(sources: ConfigSources): ResolvedConfig {
  const { defaults = [], file, env = {}, set = [], kindOf = () => 'empty' } = sources;
  const problems: string[] = [];
  const settings = [
    ...defaults.map((written) => ({ ...setSetting(written), origin: `the default ${written}` })),
    ...(file ? fileSettings(file, env) : []),
    ...envSettings(env, problems),
    ...set.map(setSetting),
  ];
  const chosen = new Map<string, Setting>();
  for (const setting of settings) {
    const { name, origin } = setting;
    if (!configKey(name)) problems.push(`${origin}: ${unknownKey(name)}`);
    else if ((setting.value ?? setting.literal) === undefined) chosen.delete(name);
    else chosen.set(name, setting);
  }
  const inHome = (path: unknown): unknown => (typeof path === 'string' ? expandHome(path, env.HOME) : path);
  for (const name of ['dataDir', 'tieredStorage.url']) {
    const path = chosen.get(name);
    if (path) chosen.set(name, { ...path, value: inHome(path.value), literal: inHome(path.literal) });
  }
  const valuesWith = (literalKeys: readonly string[]): Map<string, unknown> =>
    new Map(
      Array.from(chosen, ([name, each]) => [name, literalKeys.includes(name) ? each.literal : each.value]),
    );
  const placeholders = placeholdersOf({
    settings: [...chosen.values()].flatMap(({ name, value, literal }) =>
      literal === undefined ? [] : [{ name, value, literal }],
    ),
    dataDir: chosen.get('dataDir')?.value,
    kindOf,
    invalidKeys(literalKeys) {
      const trial = checkConfig(treeOf(valuesWith(literalKeys)));
      return 'problems' in trial ? trial.problems.map(({ name }) => name) : [];
    },
  });
  const unset = [...chosen.values()].filter(
    ({ name, problem }) => problem && !placeholders.literalKeys.includes(name),
  );
  for (const { origin, problem } of unset) problems.push(`${origin}: ${problem}`);
  const values = valuesWith(placeholders.literalKeys);
  const result = checkConfig(treeOf(values));
  if ('problems' in result) {
    for (const { name, message } of result.problems) {
      if (unset.some((each) => each.name === name)) continue;
      const origin = originOf(name, chosen.values());
      problems.push(origin === undefined ? message : `${origin}: ${message}`);
    }
  }
  if (problems.length > 0 || !('config' in result)) throw new ConfigError([...new Set(problems)].join('\n'));
  const origins = new Map(Array.from(chosen, ([name, { origin }]) => [name, origin]));
  return {
    config: result.config,
    origins,
    placeholders,
    warnings: placeholderWarnings(placeholders, values),
  };
}

/** Returns where a key was set. For a section, returns where its first key was set. */
function originOf(name: string, settings: Iterable<Setting>): string | undefined {
  return [...settings].find((each) => each.name === name || each.name.startsWith(`${name}.`))?.origin;
}

function yamlOf({ name, text }: { name: string; text: string }): ConfigYaml {
  try {
    return parseYaml(text);
  } catch (error) {
    if (!(error instanceof ConfigTextError)) throw error;
    throw new ConfigError(`${name}:${error.line}: ${error.message}`);
  }
}

function fileSettings(file: { name: string; text: string }, env: Environment): Setting[] {
  const { name } = file;
  const { document, lineAt } = yamlOf(file);
  const locationOf = (position: number | undefined) =>
    position === undefined ? name : `${name}:${lineAt(position)}`;
  const { contents } = document;
  if (contents === null || (isScalar(contents) && contents.value === null)) return [];
  if (!isMap(contents))
    throw new ConfigError(`${name}: a config file must be a YAML map, such as "nodeId: 1"`);

  const settingsOf = (map: YAMLMap, prefix: string): Setting[] =>
    map.items.flatMap(({ key, value }): Setting[] => {
      const path = prefix + String(isScalar(key) ? key.value : key);
      const origin = locationOf(isScalar(key) ? key.range?.[0] : undefined);
      if (isMap(value) && !configKey(path)) {
        // Report an unknown section once, not once for each of its keys.
        return keysIn(path).length > 0 ? settingsOf(value, `${path}.`) : [{ name: path, value: {}, origin }];
      }
      const text = configKey(path)?.type === 'text' ? writtenText(value) : undefined;
      const plain = text ?? (isScalar(value) ? value.value : jsOf(value));
      if (plain === null && keysIn(path).length > 0) return [];
      return [{ name: path, origin, ...expanded(path, plain, env) }];
    });
  const jsOf = (value: unknown): unknown =>
    typeof value === 'object' && value !== null && 'toJS' in value && typeof value.toJS === 'function'
      ? value.toJS(document)
      : value;
  return settingsOf(contents, '');
}

function expanded(name: string, written: unknown, env: Environment): Omit<Setting, 'name' | 'origin'> {
  const literal = fromFile(name, written);
  if (!hasVariables(written)) return { value: literal };
  try {
    return { value: fromFile(name, withVariables(written, env)), literal };
  } catch (error) {
    if (!(error instanceof ConfigTextError)) throw error;
    return { value: undefined, literal, problem: error.message };
  }
}

/**
 * Converts a value from a file. Strings are parsed as in the other sources, so they may be numbers with a
 * unit. An empty value selects the default.
 */
function fromFile(name: string, value: unknown): unknown {
  const key = configKey(name);
  if (key && typeof value === 'string') return valueOfText(key, value);
  return value ?? undefined;
}

function envSettings(env: Environment, problems: string[]): Setting[] {
  return Object.entries(env).flatMap(([variable, text]): Setting[] => {
    // An empty variable usually comes from an unfilled template, so it is treated as unset.
    if (!variable.startsWith(ENV_PREFIX) || FOREIGN_ENV.has(variable) || !text) return [];
    const key = keyOfVariable(variable);
    if (key && !isServiceLink(text))
      return [{ name: key.name, value: valueOfText(key, text), origin: variable }];
    if (key || /_SERVICE_(HOST|PORT)|_PORT_\d+_/.test(variable)) {
      problems.push(
        `${variable}: set by Kubernetes for a service of this name; set enableServiceLinks: false for the pod`,
      );
    } else {
      const known = Array.from(configKeys().values(), ({ env }) => env);
      problems.push(`${variable} is an unknown variable${didYouMean(variable, known)}`);
    }
    return [];
  });
}

/**
 * True for a value such as `tcp://...`, which Kubernetes puts in a pod's environment for each service. A
 * service named odradek produces `ODRADEK_PORT`, which must not be read as a config key.
 */
function isServiceLink(text: string): boolean {
  return /^(tcp|udp):\/\//.test(text);
}

function setSetting(written: string): Setting {
  const at = written.indexOf('=');
  if (at < 1 || /[\s:]/.test(written.slice(0, at)))
    throw new ConfigError(`--set ${keyWithoutValue(written)}: expected key=value, such as port=7001`);
  const name = written.slice(0, at);
  const text = written.slice(at + 1);
  const key = configKey(name);
  // The origin is printed. A misspelled key or a URL with a password must not reveal a secret either.
  const isSecret =
    ((key ?? configKey(nearestKey(name) ?? ''))?.isSecret ?? keysIn(name).length === 0) ||
    mayHoldPassword(text);
  const origin = `--set ${name}=${isSecret ? HIDDEN : text}`;
  return { name, value: key && text !== '' ? valueOfText(key, text) : undefined, origin };
}

/** Converts settings with known dotted names to the nested object that the schema expects. */
function treeOf(values: ReadonlyMap<string, unknown>): Record<string, unknown> {
  // The objects have no prototype, so that a listener can even be named "constructor".
  const empty = (): Record<string, unknown> => Object.create(null);
  const tree = empty();
  for (const [name, value] of values) {
    const path = name.split('.');
    const leaf = path.pop() ?? '';
    let node = tree;
    for (const section of path) {
      const child = (node[section] ?? empty()) as Record<string, unknown>;
      node[section] = child;
      node = child;
    }
    node[leaf] = value;
  }
  return tree;
}
