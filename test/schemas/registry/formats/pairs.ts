/** Runs table-driven compatibility tests on pairs of schemas. */
import { expect, test } from 'vitest';
import type { ReferencedText, SchemaFormat } from '../../../../src/schemas/registry/formats/format.ts';

interface Language {
  readonly format: SchemaFormat;
  /** Expands a table cell to schema text. */
  readonly schema: (cell: string) => string;
  readonly references?: readonly ReferencedText[];
}

/**
 * Defines one test per line. The columns, separated by two or more spaces, are two schemas, the result with
 * the first as reader, and the result with the second as reader. A result is `ok` or the incompatible paths.
 * Lines with `#` are headings.
 */
export function testPairs({ format, schema, references = [] }: Language, table: string): void {
  const parse = (cell: string): unknown => format.parse(schema(cell), references);
  let heading = '';
  for (const line of table.split('\n').map((each) => each.trim())) {
    if (line.startsWith('#')) heading = line.slice(1).trim();
    else if (line !== '') {
      const cells = line.split(/\s{2,}/);
      test(`${heading}: ${cells.join(' | ')}`, () => {
        expect(cells).toHaveLength(4);
        const [first, second, forth, back] = cells as [string, string, string, string];
        const verdicts = [
          verdict(format, parse(first), parse(second)),
          verdict(format, parse(second), parse(first)),
        ];
        expect(verdicts).toEqual([forth, back]);
        for (const each of [first, second])
          expect(format.incompatibilities(parse(each), parse(each))).toEqual([]);
      });
    }
  }
}

function verdict(format: SchemaFormat, reader: unknown, writer: unknown): string {
  const paths = format
    .incompatibilities(reader, writer)
    .map((incompatibility) => incompatibility.slice(0, incompatibility.indexOf(': ')));
  return [...new Set(paths)].join(' ') || 'ok';
}
