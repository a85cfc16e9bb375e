/** Finds the defaults of the library's options in its source. They have no schema, unlike the keys of configs. */

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';

const LIBRARY = [
  'app',
  'client',
  'streams',
  'integrations',
  'testing',
  'schemas/serdes',
  'connectors/outbox',
];
const IS_TABLE = /^([A-Z_]+_)?DEFAULTS?(_[A-Z_]+)?$/;
const IS_OPTIONS = /options(<.*>)?$/i;

/** Finds constants such as `PRODUCER_DEFAULTS`, `options.name ?? 1` and `const { name = 1 } = options`. */
function defaultsIn(file: ts.SourceFile): string[] {
  const constants = new Map(
    file.statements
      .filter(ts.isVariableStatement)
      .flatMap(({ declarationList }) => declarationList.declarations)
      .map(({ name, initializer }) => [name.getText(), initializer]),
  );
  const found: string[] = [];
  const add = (name: string, node: ts.Expression | undefined): void => {
    if (!node) return;
    const text = node.getText();
    if (constants.has(text)) add(name, constants.get(text));
    else if (ts.isAsExpression(node) || ts.isSatisfiesExpression(node)) add(name, node.expression);
    else if (ts.isObjectLiteralExpression(node))
      for (const field of node.properties.filter(ts.isPropertyAssignment))
        add(`${name} ${field.name.getText()}`, field.initializer);
    else if (/^([\d_. *+-]+|'[^']*'|true|false|Number\.[A-Z_]+)$/.test(text))
      found.push(`${name}: ${text.replace(/(?<=\d)_/g, '')}`);
  };
  for (const [name, initializer] of constants) if (IS_TABLE.test(name)) add(name, initializer);
  const visit = (node: ts.Node): void => {
    if (ts.isBinaryExpression(node) && node.operatorToken.kind === ts.SyntaxKind.QuestionQuestionToken) {
      const name = /options\??\.([\w.?]+)$/i.exec(node.left.getText())?.[1];
      if (name) add(name.replaceAll('?', ''), node.right);
    } else if (ts.isBindingElement(node) && node.initializer) {
      const { type, initializer } = node.parent.parent as ts.VariableDeclaration;
      if (IS_OPTIONS.test((type ?? initializer)?.getText() ?? ''))
        add((node.propertyName ?? node.name).getText(), node.initializer);
    }
    ts.forEachChild(node, visit);
  };
  visit(file);
  return found;
}

/** The core and the features each have a part of the client. */
const partOf = (file: string): string | undefined =>
  /^(\w+\/client|streams\/admin)\//.test(file)
    ? 'client'
    : LIBRARY.find((part) => file.startsWith(`${part}/`));

export function defaultLines(dir: string): string[] {
  const editions = readFileSync(join(dir, 'src/core/platform/editions.ts'), 'utf8');
  const ofEdition = defaultsIn(ts.createSourceFile('file.ts', editions, ts.ScriptTarget.Latest, true));
  const files = readdirSync(join(dir, 'src'), { recursive: true, encoding: 'utf8' }).filter((name) =>
    name.endsWith('.ts'),
  );
  return LIBRARY.flatMap((part) =>
    files
      .filter((name) => partOf(name) === part)
      .map((name) => readFileSync(join(dir, 'src', name), 'utf8'))
      .filter((text) => /DEFAULT|options/i.test(text))
      .flatMap((text) => defaultsIn(ts.createSourceFile('file.ts', text, ts.ScriptTarget.Latest, true)))
      .map((line) => `default ${part} ${line}`),
  ).concat(ofEdition.map((line) => `default edition ${line}`));
}
