/** Finds the configs with which tsx compiles a file. They may have comments, so they are searched, not parsed. */

import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, isAbsolute, resolve } from 'node:path';

const STRING_OR_COMMENT = /("(?:\\.|[^"\\])*")|\/\/.*|\/\*[\s\S]*?\*\//g;

function textIn(config: string): string {
  try {
    return readFileSync(config, 'utf8').replace(STRING_OR_COMMENT, '$1');
  } catch {
    // The compiler reports a config that is missing.
    return '';
  }
}

/** Returns a config and all that it extends, in order of precedence. */
export function configsFrom(config: string, found = new Set<string>()): string[] {
  if (found.has(config)) return [...found];
  found.add(config);
  const [, bases = ''] = /"extends"\s*:\s*("[^"]*"|\[[^\]]*\])/.exec(textIn(config)) ?? [];
  for (const [, base] of [...bases.matchAll(/"([^"]+)"/g)].reverse()) {
    const path = pathOfBase(config, base);
    if (path) configsFrom(path, found);
  }
  return [...found];
}

function pathOfBase(config: string, base: string): string | undefined {
  if (base.startsWith('.') || isAbsolute(base)) {
    const path = resolve(dirname(config), base);
    return path.endsWith('.json') || existsSync(path) ? path : `${path}.json`;
  }
  for (const specifier of [`${base}/tsconfig.json`, base])
    try {
      return createRequire(config).resolve(specifier);
    } catch {
      // A package's config is named by the package alone, or by its path.
    }
  return undefined;
}

/** True if a config enables `emitDecoratorMetadata`. */
export const wantsDecoratorMetadata = (config: string): boolean =>
  configsFrom(config)
    .map((each) => /"emitDecoratorMetadata"\s*:\s*(true|false)/.exec(textIn(each))?.[1])
    .find(Boolean) === 'true';
