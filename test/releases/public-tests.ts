/** Selects the tests of a release that use only its public API, and points them at the installed package. */

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** The names that each entry point exports. */
type Exports = Readonly<Record<string, readonly string[]>>;

export interface PublicTest {
  readonly file: string;
  /** The test file and the support files that it imports. */
  readonly files: readonly string[];
  /** The files in `src/` from which they import values. */
  readonly sources: readonly string[];
}

const IMPORT = /^(?:import|export) (type )?(?:([^;'=]*?) from )?'(\.[^']*)';/gm;

/** Returns the entry point that would export the public values of a file in `src/`. */
function entryPointOf(source: string, exports: Exports): string {
  const isFor = (entry: string) => entry.includes('/') && source.includes(entry.slice(entry.indexOf('/')));
  return Object.keys(exports).find(isFor) ?? 'odradek';
}

/** Returns undefined if the test, or any file that it imports, takes anything from `src/` that is not exported. */
function asPublicTest(dir: string, file: string, exports: Exports): PublicTest | undefined {
  const files = new Set([file]);
  const sources = new Set<string>();
  for (const each of files) {
    const text = readFileSync(join(dir, each), 'utf8');
    // A path into `src/` outside an import belongs to a test that reads or bundles the source.
    if (/['`/]src['/]/.test(text.replace(IMPORT, ''))) return undefined;
    for (const [, isType, clause = '', path = ''] of text.matchAll(IMPORT)) {
      if (isType) continue;
      const target = join(dirname(each), path);
      if (!target.startsWith('src/')) {
        files.add(target);
        continue;
      }
      const names = clause.split(/[{},]/).map((name) => name.trim().split(' ')[0] ?? '');
      const known = ['', 'type', ...(exports[entryPointOf(target, exports)] ?? [])];
      if (!names.every((name) => known.includes(name))) return undefined;
      sources.add(target);
    }
  }
  return sources.size > 0 ? { file, files: [...files], sources: [...sources] } : undefined;
}

/**
 * The tests of other Kafka clients, the test that a release's generated reference matches its declarations, and the
 * tests of the registry's internal formats, which only share their names with the public serializers.
 */
const NOT_PROGRAMS = /^compat\/|^docs\/client-reference\.|^schemas\/registry\/formats\//;

/** Returns the quick tests that use the public API and nothing else. */
export function publicTests(dir: string, exports: Exports): PublicTest[] {
  return readdirSync(join(dir, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((name) => /(?<!\.long)\.test\.ts$/.test(name) && !NOT_PROGRAMS.test(name))
    .sort()
    .flatMap((name) => asPublicTest(dir, `test/${name}`, exports) ?? []);
}

/** Writes each file in `src/` that the tests import as a re-export of the package's entry point. */
export function redirectSources(dir: string, tests: readonly PublicTest[], exports: Exports): void {
  for (const source of tests.flatMap(({ sources }) => sources)) {
    mkdirSync(join(dir, dirname(source)), { recursive: true });
    writeFileSync(join(dir, source), `export * from '${entryPointOf(source, exports)}';\n`);
  }
}
