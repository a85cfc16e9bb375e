/** Loads a node's configuration from `--config`, the environment and `--set`. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { asError } from '../core/platform/as-error.ts';
import { textOf } from '../core/platform/text/text-encoding.ts';
import type { DirectoryKind } from '../core/server/config/config-placeholders.ts';
import type { ResolvedConfig } from '../core/server/config/config-sources.ts';
import { expandHome, repeated } from './options.ts';
import { UsageError } from './run.ts';

export interface ConfigArguments {
  readonly config: string | undefined;
  readonly set: readonly string[];
  /** Settings that the file, the environment and `set` override. */
  readonly defaults?: readonly string[];
}

export const configOptions = {
  config: { type: 'string', describe: 'Node config file in YAML (default: $ODRADEK_CONFIG)' },
  set: { ...repeated('Override a config key, as key=value; may be repeated'), default: [] as string[] },
} as const;

/**
 * Merges the config file, the environment and `--set` into a node's configuration.
 * @throws UsageError that lists every invalid setting with its location
 */
export async function loadConfig({ config, set, defaults }: ConfigArguments): Promise<ResolvedConfig> {
  const [{ CONFIG_FILE_ENV, resolveConfig }, { ConfigError }] = await Promise.all([
    import('../core/server/config/config-sources.ts'),
    import('../core/server/config/config-check.ts'),
  ]);
  const name = config ?? process.env[CONFIG_FILE_ENV];
  try {
    const file = name ? { name, text: read(name) } : undefined;
    return resolveConfig({ defaults, file, env: process.env, set, kindOf });
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    const errors = error.message.split('\n');
    const list = `${errors.length} errors in the configuration:\n  ${errors.join('\n  ')}`;
    throw new UsageError(
      errors.length > 1 ? list : error.message,
      name || set.length > 0
        ? 'docs/reference/configuration.md lists every key.'
        : 'docs/reference/configuration.md lists every key. `odradek dev` runs a node without a configuration.',
    );
  }
}

/** Inspects the directory of one node, or that of `start --nodes`, which has a subdirectory for each. */
function kindOf(dataDir: string): DirectoryKind {
  // The node itself reports a directory or an identity that cannot be read.
  const orNone = <T>(read: () => T[]): T[] => {
    try {
      return read();
    } catch {
      return [];
    }
  };
  const nodes = orNone(() => readdirSync(dataDir)).filter((name) => /^node-\d+$/.test(name));
  const marks = ['.', ...nodes].flatMap((name) =>
    orNone(() => [JSON.parse(readFileSync(join(dataDir, name, 'node.json'), 'utf8')).expandsVariables]),
  );
  if (marks.length === 0) return 'empty';
  if (!marks.every(Boolean)) return 'literal';
  return marks.includes('clusterSecret') ? 'secretExpanded' : 'expanded';
}

function read(file: string): string {
  let bytes: Uint8Array;
  try {
    bytes = readFileSync(expandHome(file));
  } catch (error) {
    throw new UsageError(`cannot read the config file ${file}: ${asError(error).message}`);
  }
  try {
    return textOf(bytes);
  } catch (error) {
    throw new UsageError(`${file}: ${asError(error).message}; save the file as UTF-8`);
  }
}
