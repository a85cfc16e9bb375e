/**
 * Earlier releases took `${NAME}` in a node's file literally. A node that has run that way must start after an
 * upgrade, find its data and reach its peers, so this module decides which placeholders remain text.
 */

import type { Placeholders } from './config.ts';
import { ConfigError } from './config-check.ts';
import { configKey } from './config-keys.ts';

/** Whether a directory holds a node, and whether that may depend on all placeholders, all but the secret's, or none. */
export type DirectoryKind = 'empty' | 'literal' | 'secretExpanded' | 'expanded';

/** The value of a key in the file that refers to variables. */
interface VariableSetting {
  readonly name: string;
  /** The value with its placeholders. */
  readonly literal: unknown;
  /** The value with the variables, or undefined if one is not set. */
  readonly value: unknown;
}

interface Facts {
  readonly settings: readonly VariableSetting[];
  /** The data directory with its variables. */
  readonly dataDir: unknown;
  kindOf(dataDir: string): DirectoryKind;
  /** Returns the keys that are invalid if the given keys keep their placeholders. */
  invalidKeys(literalKeys: readonly string[]): readonly string[];
}

const DATA_DIR = 'dataDir';
const CLUSTER_SECRET = 'security.clusterSecret';
/** The uploaded segments are at the literal location. */
const TIER_URL = 'tieredStorage.url';

/** @throws ConfigError if both forms of the data directory hold a node */
export function placeholdersOf({ settings, dataDir, kindOf, invalidKeys }: Facts): Placeholders {
  const kindAt = (path: unknown): DirectoryKind => (typeof path === 'string' ? kindOf(path) : 'empty');
  const literalOf = (key: string): unknown => settings.find(({ name }) => name === key)?.literal;
  const literalKind = kindAt(literalOf(DATA_DIR));
  if (literalKind !== 'empty' && kindAt(dataDir) !== 'empty')
    throw new ConfigError(
      `both ${literalOf(DATA_DIR)} and ${dataDir} hold a node's data; move the one that is not current elsewhere`,
    );
  const location = literalKind === 'empty' ? [] : [DATA_DIR];
  const kind = literalKind === 'empty' ? kindAt(dataDir) : literalKind;
  const others = settings.filter(
    ({ name }) => name !== DATA_DIR && (name !== CLUSTER_SECRET || kind === 'literal'),
  );
  const all = [...location, ...others.map(({ name }) => name)];
  // If the literal file is invalid, no node has run with it.
  if (kind === 'empty' || kind === 'expanded' || invalidKeys(all).length > 0)
    return { literalKeys: location, settles: true };

  const needed = others.filter(({ name, value }) => value === undefined || name === TIER_URL);
  const first = [...location, ...needed.map(({ name }) => name)];
  const invalid = invalidKeys(first);
  const second = all.filter((name) => first.includes(name) || invalid.includes(name));
  const literalKeys = invalidKeys(second).length > 0 ? all : second;
  if (literalKeys.includes(CLUSTER_SECRET)) return { literalKeys };
  const clusterSecret = all.includes(CLUSTER_SECRET) ? literalOf(CLUSTER_SECRET) : undefined;
  return {
    literalKeys,
    settles: literalKeys.length === location.length || 'clusterSecret',
    ...(typeof clusterSecret === 'string' && { clusterSecret }),
  };
}

/** Matches the placeholders of shells, Kubernetes and template engines. */
const PLACEHOLDER = /\$\{.+\}|^\$\(\w+\)$|^\$[A-Z_]+$|^\{\{.+\}\}$/;

/** Returns one warning for each key whose placeholder is used as its value. `values` has the effective values. */
export function placeholderWarnings(
  { literalKeys, clusterSecret }: Placeholders,
  values: ReadonlyMap<string, unknown>,
): string[] {
  const guessable = 'anyone can guess it';
  const secrets = [...values]
    .filter(
      ([name, value]) =>
        configKey(name)?.isSecret && [value].flat().some((each) => PLACEHOLDER.test(`${each}`)),
    )
    .map(([name]) => name);
  return [
    ...secrets.map((name) => `${name} is the text of a placeholder, and ${guessable}; give it a valid value`),
    ...literalKeys
      .filter((name) => !secrets.includes(name))
      .map((name) =>
        name === DATA_DIR || name === TIER_URL
          ? `${name} keeps the text of its placeholder, because a build before 1.0.0 stored data there`
          : `${name} keeps the text of its placeholder, as in a build before 1.0.0; give its variable a valid value`,
      ),
    ...(clusterSecret === undefined
      ? []
      : [
          `a build before 1.0.0 used the placeholder in ${CLUSTER_SECRET} as the secret, and ${guessable}; this node accepts it until every node has the variable's value`,
        ]),
  ];
}
