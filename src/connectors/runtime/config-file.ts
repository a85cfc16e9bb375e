/** Parses the config file of a source, a sink or a mirror. */

import {
  ConfigTextError,
  type Environment,
  parseYaml,
  withVariables,
} from '../../platform/text/config-yaml.ts';
import { SetupError } from './errors.ts';

/** Parses YAML and substitutes environment variables. @throws SetupError */
export function parseConfig(text: string, env: Environment): object {
  try {
    const config: unknown = parseYaml(text).document.toJS() ?? {};
    if (typeof config !== 'object' || Array.isArray(config))
      throw new SetupError('INVALID_CONFIG', 'the config must be a map of keys and values');
    return withVariables({ ...config }, env);
  } catch (cause) {
    if (!(cause instanceof ConfigTextError)) throw cause;
    const place = cause.line === undefined ? '' : `line ${cause.line}: `;
    throw new SetupError('INVALID_CONFIG', place + cause.message, { cause });
  }
}
