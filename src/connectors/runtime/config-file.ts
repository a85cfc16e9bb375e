/** Parses the config file of a source, a sink or a mirror. */

import { isScalar, visit } from 'yaml';
import {
  ConfigTextError,
  type ConfigYaml,
  type Environment,
  parseYaml,
  withVariables,
  writtenText,
} from '../../core/platform/text/config-yaml.ts';
import { SetupError } from './errors.ts';

/** Without one of these keys, a connector selects everything or chooses by itself. An empty list must not mean that. */
const SELECTIONS: readonly unknown[] = ['columns', 'primaryKey', 'topic', 'group'];

/** Omits the keys without a value, and keeps the text of numbers such as `007`, whose key may expect a string. */
function contentsOf({ document, text }: ConfigYaml): unknown {
  visit(document, {
    Pair(_, { key, value }) {
      if (!isScalar(key) || !isScalar(value) || value.value !== null || value.anchor) return undefined;
      // In `password: #secret`, YAML takes the value for a comment.
      const isComment = /^[ \t]*:[ \t]+#\S/.test(text.slice(key.range?.[1]));
      return SELECTIONS.includes(key.value) || isComment ? undefined : visit.REMOVE;
    },
    Scalar(_, scalar) {
      const written = writtenText(scalar);
      // After `%YAML 1.1`, the text of `010` or `1_000` could not be converted back to its number.
      if (document.directives?.yaml.version === '1.1' && Number(written) !== scalar.value) return;
      if (written !== undefined && written !== String(scalar.value)) scalar.value = written;
    },
  });
  return document.toJS();
}

/** Parses YAML and substitutes environment variables. @throws SetupError */
export function parseConfig(text: string, env: Environment): object {
  try {
    const config: unknown = contentsOf(parseYaml(text)) ?? {};
    if (typeof config !== 'object' || Array.isArray(config))
      throw new SetupError('INVALID_CONFIG', 'the config must be a map of keys and values');
    return withVariables({ ...config }, env);
  } catch (cause) {
    if (!(cause instanceof ConfigTextError)) throw cause;
    const place = cause.line === undefined ? '' : `line ${cause.line}: `;
    throw new SetupError('INVALID_CONFIG', place + cause.message, { cause });
  }
}
