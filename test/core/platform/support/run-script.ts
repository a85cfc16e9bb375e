import { spawnSync } from 'node:child_process';

/** Runs a module in a child process, which is killed if it does not exit in time. */
export function runScript(script: string, stdio: 'pipe' | readonly ['pipe', number, 'pipe'] = 'pipe') {
  const built = spawnSync(
    'node_modules/.bin/esbuild',
    ['--bundle', '--platform=node', '--packages=external', '--format=esm', '--loader=ts'],
    // A simulated system applies to the script, not to the bundler.
    { input: script, encoding: 'utf8', env: { ...process.env, NODE_OPTIONS: '' } },
  );
  if (built.status !== 0) throw new Error(`the script cannot be bundled: ${built.stderr}`);
  return spawnSync(process.execPath, ['--input-type=module', '-'], {
    input: built.stdout,
    encoding: 'utf8',
    stdio: [...(stdio === 'pipe' ? ['pipe' as const, 'pipe' as const, 'pipe' as const] : stdio)],
    timeout: 30_000,
    killSignal: 'SIGKILL',
  });
}
