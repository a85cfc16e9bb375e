import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { build } from 'esbuild';

/** The entry points that must not load the client. */
const WITHOUT_CLIENT = /\/(live\/node|outbox\/index|serdes\/index|thread)\.ts$/;

/**
 * Builds with fewer chunks. esbuild writes one chunk for each set of entry points and lazy modules that share code, and
 * has no option to merge them. Node.js pays for each file, as does a page, because each is compressed separately. So
 * the modules that only ever run beside the client get an import of all of it. See docs/internals/tuning.md for the gain.
 *
 * The source cannot have these imports: the client's entry differs by runtime, and imports those modules itself.
 */
export async function buildWithWholeClient(options, entry) {
  const users = usersOf(entry, (await build({ ...options, write: false })).metafile);
  const wholeClient = {
    name: 'whole-client',
    setup({ onLoad }) {
      onLoad({ filter: /\.ts$/ }, ({ path }) =>
        users.includes(path)
          ? {
              contents: `${readFileSync(path, 'utf8')}import ${JSON.stringify(resolve(entry))};`,
              loader: 'ts',
            }
          : undefined,
      );
    },
  };
  return build({ ...options, plugins: [...options.plugins, wholeClient] });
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
