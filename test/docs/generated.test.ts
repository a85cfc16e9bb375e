import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { kafkaErrorTable } from '../../docs/generate/error-tables.ts';
import { fill } from '../../docs/generate/fill.ts';
import { figureOf } from '../../docs/generate/headline-figures.ts';
import { manualPages } from '../../docs/generate/markdown.ts';
import { sections } from '../../docs/generate/sections.ts';

const pages = manualPages()
  .map((name) => ({ name, text: readFileSync(name, 'utf8') }))
  .filter(({ text }) => text.includes('<!-- generated:'));

test.each(pages)('$name is up to date (run "make docs")', async ({ text }) => {
  expect(text).toBe(await fill(text));
});

test('the error table lists only codes that a broker returns', () => {
  const table = kafkaErrorTable();
  for (const name of ['NOT_ENOUGH_REPLICAS', 'INVALID_TIMESTAMP', 'UNKNOWN_SERVER_ERROR', 'CORRUPT_MESSAGE'])
    expect(table).toContain(`\`${name}\``);
  // No node returns these codes. A code appears in the table once server code uses it.
  for (const name of ['NONE', 'DELEGATION_TOKEN_EXPIRED', 'NETWORK_EXCEPTION'])
    expect(table).not.toContain(`\`${name}\``);
});

test('every section appears on exactly one page', () => {
  for (const name of Object.keys(sections)) {
    expect(pages.filter(({ text }) => text.includes(`<!-- generated: ${name} -->`)).length, name).toBe(1);
  }
});

test('fill updates generated sections, keeps other text, and rejects unknown names', async () => {
  const page = (inside: string) =>
    `before\n<!-- generated: configs -->\n${inside}<!-- /generated -->\nafter $& $1\n`;
  const filled = await fill(page('drifted\n'));
  expect(filled).toContain('| `nodeId` |');
  expect(filled).not.toContain('drifted');
  expect(filled).toMatch(/^before\n.*\nafter \$& \$1\n$/s);
  expect(await fill(filled)).toBe(filled);
  await expect(fill(page('').replace('configs', 'confgis'))).rejects.toThrow('"confgis"');
});

test('a figure comes from its own section, row and column, and a missing one is an error', () => {
  const table = (value: number) => `| | Ours | Peer 1.0 |\n| --- | --- | --- |\n| Rate | 1 | ${value} |\n`;
  const page = `## Reads\n\n${table(2)}\n## Writes\n\n${table(3)}`;
  expect(figureOf(page, 'Writes', 'Rate', 'Peer')).toBe('3');
  expect(() => figureOf(page, 'Writes', 'Latency', 'Peer')).toThrow('"Latency"');
  expect(() => figureOf(page, 'Writes', 'Rate', 'Other')).toThrow('"Other"');
});
