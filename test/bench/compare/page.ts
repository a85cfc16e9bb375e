/** Matches the result table of a page. If the page has none, a new section is appended. */
const MEASURED = /<!-- measured: compare -->.*?<!-- \/measured -->/s;
const TITLE = '## Comparison with Apache Kafka';

/**
 * Merges result rows into a page. Other rows are kept, so a single row can be measured again.
 * @param names the names of all possible rows, in table order
 */
export function withTable(page: string, table: string, names: readonly string[]): string {
  const old = MEASURED.exec(page)?.[0];
  const [titles = '', rule = '', ...rows] = table.split('\n');
  const lines = new Map([...(old?.split('\n') ?? []), ...rows].map((line) => [line.split(' | ')[0], line]));
  const kept = names.flatMap((name) => lines.get(`| ${name}`) ?? []);
  const measured = ['<!-- measured: compare -->', '', titles, rule, ...kept, '', '<!-- /measured -->'].join(
    '\n',
  );
  return old === undefined
    ? `${page.trimEnd()}\n\n${TITLE}\n\n${measured}\n`
    : page.replace(old, () => measured);
}
