import { vi } from 'vitest';
import yargs from 'yargs';
import { odradekCommandLine } from '../../../src/cli/command-line.ts';

/** Runs a command in this process, and returns its output and its error. */
export async function odradek({ bootstrap }: { readonly bootstrap: string }, line: string): Promise<string> {
  let output = '';
  const write = vi.spyOn(process.stdout, 'write').mockImplementation((text) => {
    output += text;
    return true;
  });
  try {
    await odradekCommandLine(yargs([...line.split(' '), '--bootstrap', bootstrap])).parseAsync();
  } catch (error) {
    output += `failed: ${(error as Error).message}`;
  }
  write.mockRestore();
  return output;
}
