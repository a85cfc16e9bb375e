import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { manualPages } from '../../docs/generate/markdown.ts';

const prose = new Map(
  manualPages().map((page) => [page, readFileSync(page, 'utf8').replace(/^ *```.*?^ *```$/gms, '')]),
);
const headingsOf = (text: string) =>
  Array.from(text.matchAll(/^#+ (.*)/gm), ([, title = '']) => title.toLowerCase());
const anchorOf = (heading: string) => heading.replace(/[^\w -]/g, '').replaceAll(' ', '-');
const isGenerated = (page: string) => page.startsWith('docs/reference/client/');

function linksOf(page: string) {
  const links = (prose.get(page) ?? '').matchAll(/\]\((?!\w+:)([^)#\s]*)(?:#([^)]+))?\)/g);
  return Array.from(links, ([, path, anchor]) => ({
    page,
    file: path ? join(dirname(page), path) : page,
    anchor,
  }));
}

test('every relative link leads to an existing file and heading', () => {
  const broken = manualPages()
    .filter((page) => !isGenerated(page))
    .flatMap(linksOf)
    .filter(
      ({ file, anchor }) =>
        !existsSync(file) ||
        (anchor &&
          !headingsOf(prose.get(file) ?? '')
            .map(anchorOf)
            .includes(anchor)),
    );
  expect(broken).toEqual([]);
});

test('every link of the client reference leads to an existing page', () => {
  const links = manualPages().filter(isGenerated).flatMap(linksOf);
  expect(links.length).toBeGreaterThan(100);
  expect(links.filter(({ file }) => !existsSync(file))).toEqual([]);
});

/** Lists the conflict markers and unclosed code fences of a page, by line. */
function flawsOf(text: string): string[] {
  const flaws: string[] = [];
  let open: { fence: string; flaw: string } | undefined;
  for (const [index, line] of text.split(/^/m).entries()) {
    if (/^([<=>|])\1{6}(\s|$)/.test(line)) flaws.push(`${index + 1}: conflict marker`);
    const [, fence, language] = /^(`{3,}|~{3,})([^`]*)$/.exec(line.trim()) ?? [];
    if (!fence || (open && !fence.startsWith(open.fence))) continue;
    // A fence with a language never closes a block. Counting fences would miss two unclosed blocks.
    if (open && language) flaws.push(open.flaw);
    open = open && !language ? undefined : { fence, flaw: `${index + 1}: unclosed code fence` };
  }
  return open ? [...flaws, open.flaw] : flaws;
}

test('no page has a conflict marker or an unclosed code fence', () => {
  const flaws = manualPages().flatMap((page) =>
    flawsOf(readFileSync(page, 'utf8')).map((flaw) => `${page}:${flaw}`),
  );
  expect(flaws).toEqual([]);
});

test.each([
  [
    ['<<<<<<< HEAD', '||||||| base', '=======', '>>>>>>> main'],
    [1, 2, 3, 4].map((line) => `${line}: conflict marker`),
  ],
  [['```sh', '=======', '```'], ['2: conflict marker']],
  [
    ['```sh', 'ls', '   ```ts'],
    ['1: unclosed code fence', '3: unclosed code fence'],
  ],
  [['~~~', '```'], ['1: unclosed code fence']],
  [['````md', '```sh', '````', '```', '```'], []],
])('the lines %j have the flaws %j', (lines, flaws) => {
  expect(flawsOf(lines.join('\n'))).toEqual(flaws);
});

test('the index lists every page', () => {
  const listed = ['README.md', 'docs/README.md', ...linksOf('docs/README.md').map(({ file }) => file)];
  expect(manualPages().filter((page) => !isGenerated(page) && !listed.includes(page))).toEqual([]);
});

test.each([
  'authentication',
  'mtls',
  'rolling upgrade',
  'backup',
  'restore',
  'exactly once',
  'dead letter',
  'consumer lag',
])('a search for "%s" finds a heading', (term) => {
  expect([...prose.values()].flatMap(headingsOf)).toContainEqual(expect.stringContaining(term));
});

test('no page or example installs the name odradek from a registry, where a stranger could publish it', () => {
  const examples = readdirSync('docs/examples', { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.[cm]?[jt]sx?$/.test(name))
    .map((name) => join('docs/examples', name));
  const install = /\b(npm|pnpm|yarn|bun) (install|i|add)( [\w@./^-]+)* odradek(?![\w-])/;
  const files = ['README.md', ...manualPages(), ...examples];
  expect(files.filter((file) => install.test(readFileSync(file, 'utf8')))).toEqual([]);
});
