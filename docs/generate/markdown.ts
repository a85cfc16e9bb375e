import { readdirSync } from 'node:fs';

/** Lists the Markdown files below a directory, sorted. */
export function pagesIn(directory: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md'))
    .sort();
}

/** Lists the README and all pages of the manual, relative to the repository root. */
export const manualPages = (): string[] => ['README.md', ...pagesIn('docs').map((name) => `docs/${name}`)];

/** A Markdown table. A bar within a cell is escaped; a cell is one line. */
export function markdownTable(titles: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  return [line(titles), `|${' --- |'.repeat(titles.length)}`, ...rows.map(line)].join('\n');
}
