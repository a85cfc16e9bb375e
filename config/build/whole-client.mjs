import { relative, resolve } from 'node:path';
import { build } from 'esbuild';

/** The entry points that must not load the client. */
const WITHOUT_CLIENT = /\/(live\/node|outbox\/index|serdes\/index|thread)\.ts$/;

/**
 * Builds with fewer chunks. esbuild writes one chunk for each set of entry points and lazy modules that share code, and
 * has no option to merge them. Node.js pays for each file, as does a page, because each is compressed separately. So
 * each entry point and lazy module that only ever runs beside the client is loaded through a facade, which exports it
 * and imports all of the client. See docs/internals/tuning.md for the gain.
 */
export async function buildWithWholeClient(options, entry) {
  const users = usersOf(entry, (await build({ ...options, write: false })).metafile);
  const namespace = 'whole-client';
  const facades = {
    name: namespace,
    setup({ onResolve, onLoad }) {
      onResolve({ filter: /\.ts$/ }, ({ path, kind, resolveDir }) => {
        const file = resolve(resolveDir, path);
        const isRoot = kind === 'entry-point' || kind === 'dynamic-import';
        return isRoot && users.includes(file) ? { path: relative('.', file), namespace } : undefined;
      });
      onLoad({ filter: /^/, namespace }, ({ path }) => ({
        contents: `export * from ${JSON.stringify(resolve(path))}; import ${JSON.stringify(resolve(entry))};`,
        resolveDir: '.',
      }));
    },
  };
  return build({ ...options, plugins: [...options.plugins, facades] });
}

/** Returns the entry points and lazy modules that never run without the client. */
function usersOf(entry, { inputs, outputs }) {
  const reachable = (roots, follows) => {
    const found = new Set(roots);
    for (const file of found)
      for (const { path, kind } of inputs[file]?.imports ?? []) if (follows(kind)) found.add(path);
    return found;
  };
  const roots = Object.values(outputs).flatMap(({ entryPoint }) => entryPoint ?? []);
  const client = reachable([entry], (kind) => kind !== 'dynamic-import');
  const independent = reachable(
    roots.filter((file) => WITHOUT_CLIENT.test(file)),
    () => true,
  );
  return roots.filter((file) => !client.has(file) && !independent.has(file)).map((file) => resolve(file));
}
