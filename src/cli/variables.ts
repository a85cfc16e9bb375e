import { UsageError } from './run.ts';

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
