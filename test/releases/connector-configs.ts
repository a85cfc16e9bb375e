/** Collects the connector configs and command lines in the manual, the examples and `config/` of a release. */

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { parse } from 'yaml';

export const DATABASE_URL = 'postgres://app@127.0.0.1/app';

export interface Found<T> {
  readonly file: string;
  readonly content: T;
}

function filesIn(dir: string): Found<string>[] {
  return ['docs', 'config']
    .flatMap((top) => readdirSync(join(dir, top), { recursive: true }).map((name) => `${top}/${name}`))
    .filter(
      (file) => /\.(md|mjs|yaml|service)$/.test(file) && !/^docs\/reference\/(client\/|commands)/.test(file),
    )
    .sort()
    .map((file) => ({ file, content: readFileSync(join(dir, file), 'utf8') }));
}

const matchesIn = (dir: string, pattern: RegExp): Found<string>[] =>
  filesIn(dir).flatMap(({ file, content }) =>
    Array.from(content.matchAll(pattern), ([text]) => ({ file, content: text })),
  );

/** Returns the YAML blocks of the manual and the files in ConfigMaps, whatever they configure. */
export const yamlConfigs = (dir: string): Found<string>[] => [
  ...matchesIn(dir, /(?<=^```yaml\n).*?(?=^```$)/gms),
  ...matchesIn(dir, /(?<=^ {2}connector\.yaml: \|\n)( {4}.*\n)+/gm),
];

/** Omits what is computed, except for the URL that every config requires. */
function literalOf(node: ts.Node): unknown {
  if (ts.isStringLiteralLike(node)) return node.text;
  if (ts.isArrayLiteralExpression(node)) return node.elements.map(literalOf);
  if (!ts.isObjectLiteralExpression(node))
    return /^([\d_]+|true|false)$/.test(node.getText())
      ? JSON.parse(node.getText().replaceAll('_', ''))
      : undefined;
  const fields = node.properties.map((field) => {
    const name = field.name?.getText();
    const value = ts.isPropertyAssignment(field) ? literalOf(field.initializer) : undefined;
    return [name, value ?? (name === 'url' ? DATABASE_URL : undefined)];
  });
  return Object.fromEntries(fields.filter(([, value]) => value !== undefined));
}

/** Returns the objects with a `kind` in JavaScript, which programs pass to `source` and `sink`. */
export function programConfigs(dir: string): Found<object>[] {
  return filesIn(dir).flatMap(({ file, content }) =>
    Array.from(content.matchAll(/\{\s*kind: '/g), ({ index }) => {
      const { statements } = ts.createSourceFile(
        '',
        `return ${content.slice(index)}`,
        ts.ScriptTarget.Latest,
        true,
      );
      return {
        file,
        content: literalOf((statements[0] as ts.ReturnStatement).expression as ts.Node) as object,
      };
    }),
  );
}

/** Returns the arguments of the commands of connectors. They are the only config that a backup has. */
export function commandLines(dir: string): Found<string[]>[] {
  const wordsOf = (line: string) =>
    (line.match(/'[^']*'|"[^"]*"|[^\s\\]+/g) ?? []).map((word) => word.replace(/^['"]|['"]$/g, ''));
  const shell = matchesIn(dir, /(?<=\bodradek )(source|sink|mirror|backup|restore) (\\\n|[^\n`#|>&])*/g);
  const containers = matchesIn(dir, /(?<=args: )\[(source|sink|mirror|backup),.*\]/g);
  return [
    ...shell.map(({ file, content }) => ({ file, content: wordsOf(content.replace('$BACKUP_OPTIONS', '')) })),
    ...containers.map(({ file, content }) => ({ file, content: parse(content).map(String) })),
  ];
}
