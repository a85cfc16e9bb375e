import { execFileSync } from 'node:child_process';
import { cpus } from 'node:os';

/** Matches the result table of a page. If the page has none, a new section is appended. */
const MEASURED = /<!-- measured: compare -->.*?<!-- \/measured -->/s;
const TITLE = '## Comparison with Apache Kafka';

/** Replaces the whole result table of a page, because rows of different runs cannot be compared. */
export function withTable(page: string, table: string): string {
  const commit = execFileSync('git', ['rev-parse', '--short', 'HEAD'], { encoding: 'utf8' }).trim();
  const origin = `Commit ${commit}, on ${cpus().length} cores of ${cpus()[0]?.model} and Node.js ${process.versions.node}.`;
  const measured = ['<!-- measured: compare -->', origin, table, '<!-- /measured -->'].join('\n\n');
  return MEASURED.test(page)
    ? page.replace(MEASURED, () => measured)
    : `${page.trimEnd()}\n\n${TITLE}\n\n${measured}\n`;
}
