import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { EXPORTS, specifier, write } from './files.mjs';

/**
 * Copies the declarations that the exports reach from the compiler's output. They are CommonJS, which both kinds of
 * module can import, so each class has one type. Those of zod are copied too, because the originals need
 * `esModuleInterop`.
 */
export function copyTypes(outdir = 'dist') {
  const copied = new Set();
  const copy = (file) => {
    if (copied.has(file)) return;
    copied.add(file);
    const origin = join(file.startsWith('zod/') ? 'node_modules' : 'dist/declarations', file);
    const text = readFileSync(origin, 'utf8').replace(
      // Comments match too, so that an import in an example is skipped.
      /^ *\/\*.*?\*\/|(?<=\bfrom ['"]|\bimport[ (]['"])(zod|\.[^'"]+\.c?[jt]s)(?=['"][;)])/gms,
      (match, name) => {
        if (name === undefined) return match;
        const target = name === 'zod' ? 'zod/index.cjs' : posix.join(posix.dirname(file), name);
        copy(target.replace(/\.(c?)[jt]s$/, '.d.$1ts'));
        return specifier(file, target.replace(/\.ts$/, '.js'));
      },
    );
    // Under `node16`, TypeScript resolves the ES modules of Nest 12 from CommonJS, but reports an error.
    const ignoring = text.replace(/^import .* from '@nestjs\//gm, '// @ts-ignore\n$&');
    // zod imports its locales as default exports, which `export =` allows only with `esModuleInterop`.
    write(join(outdir, 'types', file), ignoring.replace(/^export = /m, 'export default '));
  };
  for (const [path, source] of Object.entries({ ...EXPORTS, 'client/browser': 'client/browser' })) {
    copy(`${source}.d.ts`);
    write(join(outdir, `${path}.d.ts`), `export * from '${specifier(path, `types/${source}.js`)}';\n`);
  }
  write(join(outdir, 'types/package.json'), '{ "type": "commonjs" }\n');
}
