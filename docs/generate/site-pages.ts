/** Turns the manual into the pages and the navigation of a site. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { basename, dirname, extname, join } from 'node:path';
import { manualPages } from './markdown.ts';

/** Also matches code and comments, so that a link inside them is not taken for one. */
const CODE_COMMENT_OR_LINK = /^ *```.*?^ *```$|`[^`\n]+`|(<!--.*?-->)|\]\((?!\w+:)([^)#\s]+)/gms;
const IMAGE = /\.(png|jpg|svg)$/;

const pagePath = (path: string): string => path.replace(/README\.md$/, 'index.md');

/** Returns the site's files by path. A linked source file or directory becomes a page, so the site needs no repository. */
export function siteFiles(): Map<string, string | Buffer> {
  const files = new Map<string, string | Buffer>();
  const pending = new Set(manualPages());
  for (const path of pending) {
    if (IMAGE.test(path)) {
      files.set(path, readFileSync(path));
      continue;
    }
    const markdown = path.endsWith('.md') ? readFileSync(path, 'utf8') : sourcePage(path);
    const linked = markdown.replace(CODE_COMMENT_OR_LINK, (match, comment?: string, link?: string) => {
      if (link === undefined) return comment ? '' : match;
      const target = link.replace(/\/$/, '');
      pending.add(join(dirname(path), target));
      return `](./${sitePath(target)}`;
    });
    files.set(sitePath(path), linked);
  }
  return files;
}

function sitePath(path: string): string {
  if (path.endsWith('.md') || IMAGE.test(path)) return pagePath(path);
  // The generator takes a name with a known extension for a download.
  return `${join(dirname(path), basename(path).replace(/[^\w-]/g, '-'))}-source.md`;
}

function sourcePage(path: string): string {
  const name = basename(path);
  const body = statSync(path).isDirectory()
    ? readdirSync(path)
        .filter((entry) => entry !== 'node_modules')
        .map((entry) => `- [${entry}](${name}/${entry})`)
        .join('\n')
    : `\`\`\`${extname(name).slice(1)}\n${readFileSync(path, 'utf8').trimEnd()}\n\`\`\``;
  return `---\nsearch: false\nnext: false\n---\n\n# ${path}\n\n${body}\n`;
}

interface SidebarItem {
  readonly text: string;
  readonly link?: string;
  readonly collapsed?: boolean;
  readonly items?: readonly SidebarItem[];
}

/** Derives the navigation from docs/README.md: a section for each heading, and a group for each row or item with a label. */
export function sidebarOf(index: string): SidebarItem[] {
  const [, ...sections] = index.replace(/\n +/g, ' ').split(/^## /m);
  return sections.map((section, position) => {
    const [text = '', ...lines] = section.split('\n');
    return { text, collapsed: position > 0, items: lines.flatMap(itemsOf) };
  });
}

function itemsOf(line: string): SidebarItem[] {
  const items = Array.from(
    line.matchAll(/\[([^\]]+)\]\(([^)#]+)([^)]*)\)/g),
    ([, text = '', path = '', anchor]) => ({
      text: text.replace(/^./, (first) => first.toUpperCase()).replaceAll('`', ''),
      link:
        join('/docs', pagePath(path)).replace(/(\/index)?\.md$/, (_, index) => (index ? '/' : '')) + anchor,
    }),
  );
  const label = /^[-|] ([^[|]+?)(:| \|)/.exec(line)?.[1];
  return label && items.length > 0 ? [{ text: label, collapsed: true, items }] : items;
}
