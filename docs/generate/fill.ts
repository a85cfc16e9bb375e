/**
 * Generates parts of the manual from the code. The text between `<!-- generated: NAME -->` and `<!--
 * /generated -->` comes from the section NAME in `sections.ts`. `make docs` regenerates it, and a test fails
 * if a page is out of date.
 */
import { sections } from './sections.ts';

const GENERATED = /(<!-- generated: ([a-z0-9-]+) -->\n).*?(<!-- \/generated -->)/gs;

/**
 * Returns the page with its generated sections up to date.
 * @throws Error if a marker names an unknown section
 */
export async function fill(page: string): Promise<string> {
  const parts = Array.from(page.matchAll(GENERATED), async ([whole, open, name = '', close]) => {
    const section = sections[name];
    if (!section)
      throw new Error(`unknown section "${name}"; use one of ${Object.keys(sections).join(', ')}`);
    return { whole, filled: `${open}\n${(await section()).trim()}\n\n${close}` };
  });
  let filled = page;
  for (const part of await Promise.all(parts)) filled = filled.replace(part.whole, () => part.filled);
  return filled;
}
