/** Loads the file that declares an application. tsx compiles TypeScript, and resolves the `paths` of tsconfig.json. */

import { existsSync, realpathSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Argv } from 'yargs';
import type { AnyApp } from '../../app/types.ts';
import { asError } from '../../core/platform/as-error.ts';
import { packageRoot } from '../../core/platform/process/package.ts';
import { checkPeer } from '../../core/platform/process/peers.ts';
import { expandHome, required } from '../options.ts';
import { note } from '../output.ts';
import { UsageError } from '../run.ts';
import { wantsDecoratorMetadata } from './tsconfig.ts';

const OWN_MANIFEST = join(packageRoot, 'package.json');
const TYPESCRIPT = /\.([cm]?ts|[jt]sx)$/;
const FOREIGN_FRAME = /node_modules|\bnode:|\(<anonymous>\)|[\\/]dist[\\/](programs|chunks)[\\/]/;
/** The application's own handlers of SIGTERM get this time, for example to export the last spans. */
const EXIT_DELAY_MS = 1_000;

const ADVICE = {
  NO_FILE: 'Specify the file that declares the application. "odradek init" creates one.',
  MISSING_PACKAGE: 'Install it with "npm install tsx".',
  LOAD_FAILED: 'Correct the file, or install the packages that it imports.',
  NO_APPLICATION: 'Write "export default defineApp({ name, edition })", with defineApp from odradek/app.',
};

/** The declaration of an application cannot be loaded. */
class LoadError extends UsageError {
  readonly code: keyof typeof ADVICE;

  constructor(code: LoadError['code'], message: string) {
    super(`${code}: ${message}`, ADVICE[code]);
    this.code = code;
  }
}

/** The argument `<file>` of a command. */
export const appFile = required('TypeScript or JavaScript file whose default export is the application');

/** Returns `--bootstrap` if the command line has it. Its default must yield to the project's `.env`. */
export const namedBootstrap = ({ parsed }: Pick<Argv, 'parsed'>, bootstrap: string): string | undefined =>
  Object(parsed).defaulted?.bootstrap ? undefined : bootstrap;

/**
 * Returns the default export of `file`. It belongs to the project's copy of `odradek/app`, so use only its methods.
 * @throws LoadError
 */
export async function loadApp(file: string): Promise<AnyApp> {
  const path = pathOf(file);
  // Compiled JavaScript runs without tsx, as in an image that has no development dependencies.
  const tsx = TYPESCRIPT.test(path) ? requiredTsx(path) : findTsx(path);
  const { importModule } = createRequire(OWN_MANIFEST)(
    './dist/programs/import-module.cjs',
  ) as typeof import('./import-module.ts');
  let exported: unknown;
  try {
    if (tsx) {
      // By default, tsx searches from the working directory, which in a monorepo is not the file's project.
      const tsconfig = fileAbove(dirname(path), 'tsconfig.json');
      if (tsconfig) process.env.TSX_TSCONFIG_PATH ??= tsconfig;
      if (tsconfig && TYPESCRIPT.test(path) && wantsDecoratorMetadata(tsconfig))
        note(
          `tsx ignores emitDecoratorMetadata. If ${file} imports classes that need it, compile it with tsc, and name the JavaScript file`,
        );
      await importModule(pathToFileURL(tsx).href);
    }
    exported = defaultOf(await importModule(pathToFileURL(path).href));
  } catch (error) {
    throw new LoadError('LOAD_FAILED', `cannot load ${file}: ${withOwnFrames(asError(error))}`);
  }
  // The default export of a CommonJS module is its whole `exports` object.
  const app = [exported, defaultOf(exported)].find(isApp);
  if (!app) throw new LoadError('NO_APPLICATION', `the default export of ${file} is not an application`);
  return app;
}

/** Ends a finished command even if the application's file has opened a pool or started a timer. */
export function exitSoon(): void {
  setTimeout(() => process.stdout.write('', () => process.exit()), EXIT_DELAY_MS).unref();
}

/** Returns the absolute path of an application's file. @throws LoadError */
export function pathOf(file: string): string {
  const path = resolve(expandHome(file));
  if (!existsSync(path) || !statSync(path).isFile()) throw new LoadError('NO_FILE', `${file} is not a file`);
  return path;
}

/** Returns the entry point of tsx for an application's file. @throws LoadError */
export function requiredTsx(path: string): string {
  const tsx = findTsx(path);
  if (!tsx) throw new LoadError('MISSING_PACKAGE', `the package tsx is required to load ${path}`);
  return tsx;
}

function findTsx(path: string): string | undefined {
  for (const importer of [realpathSync(path), OWN_MANIFEST]) {
    try {
      const tsx = createRequire(importer).resolve('tsx');
      checkPeer('tsx', dirname(importer));
      return tsx;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'MODULE_NOT_FOUND') throw error;
    }
  }
  return undefined;
}

/** Returns the path of `name` in `directory` or in the nearest of its parents. */
export function fileAbove(directory: string, name: string): string | undefined {
  if (existsSync(join(directory, name))) return join(directory, name);
  return dirname(directory) === directory ? undefined : fileAbove(dirname(directory), name);
}

const defaultOf = (module: unknown): unknown => Object(module).default;

const isApp = (value: unknown): value is AnyApp => Object(value)[Symbol.for('odradek.app')] === true;

/** Returns the message and the stack frames in the user's own files, which locate the mistake. */
function withOwnFrames({ message, stack = '' }: Error): string {
  const frames = stack.split('\n').filter((line) => /^\s+at /.test(line) && !FOREIGN_FRAME.test(line));
  return [message, ...frames].join('\n');
}
