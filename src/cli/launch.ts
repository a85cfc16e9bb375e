/** The entry point of the scripts in `bin/`. */
import { importUnrequirable, loadProgram } from './compiled.ts';
import { plainStart, startNode } from './start-node.ts';

type Bundle = typeof import('./programs.ts') | typeof import('./cluster.ts');

export async function launch(name: 'odradek' | 'cluster'): Promise<void> {
  await importUnrequirable();
  const args = process.argv.slice(2);
  const start = name === 'odradek' ? plainStart(args) : undefined;
  if (start) return startNode(start);
  const { exports, keepCompiled } = loadProgram<Bundle>(name, name);
  const { main } = 'commands' in exports ? await exports.commands() : exports;
  await main(args);
  keepCompiled();
}
