import { readFileSync } from 'node:fs';
// This module imports the YAML library statically: the library is CommonJS, so the bundler would not resolve
// its named exports through a dynamic import.
import { parse } from 'yaml';
import { asError } from '../platform/as-error.ts';
import { expandHome } from './options.ts';
import { UsageError } from './run.ts';
import { textOf } from './text-encoding.ts';

export const CONFIG_ADVICE = 'docs/reference/sinks.md lists every key.';

/** Reads a sink or source config from a YAML file and substitutes environment variables. @throws UsageError */
export function readSinkConfig(file: string, advice = CONFIG_ADVICE): object {
  let config: object;
  try {
    // The parser does not treat a lone CR as a line break.
    config = { ...parse(textOf(readFileSync(expandHome(file))).replace(/\r\n?/g, '\n')) };
  } catch (error) {
    throw new UsageError(`cannot read the config file ${file}: ${asError(error).message}`, advice);
  }
  return withVariables(config, process.env);
}

/**
 * Replaces `${NAME}` in every string of a config with the environment variable, which keeps secrets out of
 * the file.
 * @throws UsageError if a variable is not set
 */
export function withVariables<T>(config: T, env: NodeJS.ProcessEnv): T {
  if (typeof config === 'string')
    return config.replace(/\$\{(\w+)\}/g, (_, name: string) => variable(name, env)) as T;
  if (Array.isArray(config)) return config.map((each) => withVariables(each, env)) as T;
  if (typeof config !== 'object' || config === null) return config;
  return Object.fromEntries(
    Object.entries(config).map(([key, value]) => [key, withVariables(value, env)]),
  ) as T;
}

function variable(name: string, env: NodeJS.ProcessEnv): string {
  const value = env[name];
  if (value === undefined)
    throw new UsageError(`the config refers to the environment variable ${name}, which is not set`);
  return value;
}
