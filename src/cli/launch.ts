/** The entry point of the scripts in `bin/`. */
import { loadProgram } from './compiled.ts';
import { plainStart, startNode } from './start-node.ts';

export async function launch(name: 'odradek' | 'cluster'): Promise<void> {
  const args = process.argv.slice(2);
  const start = name === 'odradek' ? plainStart(args) : undefined;
  if (start) return startNode(start);
  const { exports, keepCompiled } = loadProgram<typeof import('./odradek.ts')>(name);
  await exports.main(args);
  keepCompiled();
}
