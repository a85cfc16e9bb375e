import { readFileSync } from 'node:fs';
// The YAML library is CommonJS, so the bundler resolves its named exports only through a static import.
import { parse } from 'yaml';
import { asError } from '../platform/as-error.ts';
import { expandHome } from './options.ts';
import { UsageError } from './run.ts';
import { textOf } from './text-encoding.ts';
import { withVariables } from './variables.ts';

export const CONFIG_ADVICE = 'docs/reference/sinks.md lists every key.';

/** Reads a sink config from a YAML file and substitutes environment variables. @throws UsageError */
export function readSinkConfig(file: string): object {
  let config: object;
  try {
    config = { ...parse(textOf(readFileSync(expandHome(file)))) };
  } catch (error) {
    throw new UsageError(`cannot read the config file ${file}: ${asError(error).message}`, CONFIG_ADVICE);
  }
  return withVariables(config, process.env);
}
