import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './bin.ts';

const readme = readFileSync(join(root, 'README.md'), 'utf8');
const tour = readFileSync(join(root, 'docs/getting-started/tour.md'), 'utf8');

/** Returns the commands in the `console` blocks of the README and the tour, in order, as a clone runs them. */
export function tourCommands(): string[] {
  return blocks(readme + tour, 'console')
    .flatMap((block) => block.split('\n').flatMap((line) => (line.startsWith('$ ') ? [line.slice(2)] : [])))
    .map((line) =>
      line.replaceAll('npx odradek-cluster', 'bin/cluster').replaceAll('npx odradek', 'bin/odradek'),
    );
}

/** Returns the output that the README shows below the command that contains `text`. */
export function shownOutput(text: string): string {
  const step = blocks(readme, 'console')
    .flatMap((block) => block.split(/^\$ /m))
    .find((each) => each.split('\n', 1)[0]?.includes(text));
  if (step === undefined) throw new Error(`README.md has no command with "${text}"`);
  return step.slice(step.indexOf('\n') + 1);
}

/** Returns the README's program that produces and consumes a record. */
export function clientExample(): string {
  const [example] = blocks(readme, 'js');
  if (example === undefined) throw new Error('README.md shows no client');
  return example;
}

/** Each command of bin/ within a line of shell: its name and its arguments. */
export function binCommands(line: string): { readonly bin: string; readonly args: string[] }[] {
  return line
    .split(/[|&;()]/)
    .map(words)
    .flatMap(([first, ...args]) =>
      first?.startsWith('bin/') ? [{ bin: first.slice('bin/'.length), args }] : [],
    );
}

function blocks(page: string, language: string): string[] {
  const pattern = new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\`$`, 'gms');
  return [...page.matchAll(pattern)].map((match) => match[1] ?? '');
}

function words(command: string): string[] {
  return Array.from(command.matchAll(/'([^']*)'|\S+/g), ([word, quoted]) => quoted ?? word);
}
