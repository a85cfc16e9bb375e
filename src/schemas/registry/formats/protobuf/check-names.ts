/** Checks that every import and every type of a new schema resolves, as protoc does. Otherwise no client could use it. */

import { InvalidSchema } from '../format.ts';
import { spend } from '../work-budget.ts';
import { builtInFile } from './built-in.ts';
import { type Extension, type Field, type Message, nested, type ProtoFile } from './syntax.ts';
import { findType, type Imports, join, mapOf, SCALARS, type Types } from './types.ts';

/**
 * Checks that all imports and type names of a .proto file resolve.
 * @throws InvalidSchema
 */
export function checkNames(file: ProtoFile, references: Imports, types: Types): void {
  const visible = visiblePaths(file, references);
  const checkType = (name: string, scope: string, user: string): void => {
    const type = findType(types, name, scope);
    const where = () => `${join(scope, user)}: the type ${name}`;
    if (!type) throw new InvalidSchema(`${where()} is defined neither here nor in a reference`);
    if (type.isImported && !visible.has(type.path))
      throw new InvalidSchema(
        `${where()} is defined in a file that is not imported; add import "${type.path}";`,
      );
  };
  const checkScope = (scope: string, fields: readonly Field[], extensions: readonly Extension[]): void => {
    for (const { of } of extensions) checkType(of, scope, 'extend');
    for (const { name, type } of [...fields, ...extensions.flatMap((each) => each.fields)]) {
      const needed = mapOf(type)?.[1] ?? type;
      if (!SCALARS.has(needed)) checkType(needed, scope, name);
    }
  };
  const checkMessage = (message: Message, outer: string): void => {
    const scope = join(outer, message.name);
    checkScope(scope, message.fields, message.extensions);
    for (const inner of nested(message)) checkMessage(inner, scope);
  };
  checkScope(file.package, [], file.extensions);
  for (const message of nested(file)) checkMessage(message, file.package);
  for (const { name, request, response } of file.services.flatMap(({ methods }) => methods))
    for (const type of [request, response]) checkType(type.replace('stream ', ''), file.package, name);
}

/**
 * Returns the paths of the files whose types `file` may use: its imports, and the files that they re-export
 * with `import public`.
 */
function visiblePaths(file: ProtoFile, references: Imports): ReadonlySet<string> {
  // An `import option` provides no types, and clients do not need its file.
  const visible = new Set(file.imports.filter(({ kind }) => kind !== 'option').map(({ path }) => path));
  for (const path of visible) {
    if (references.has(path) || builtInFile(path)) continue;
    throw new InvalidSchema(
      `the import "${path}" is neither built in nor a reference; register that file, and add a reference with this name`,
    );
  }
  // This loop follows public imports transitively, because a Set iterator also visits entries added during
  // iteration.
  for (const path of visible) for (const each of publicImports(path, references)) visible.add(each);
  return visible;
}

function publicImports(path: string, references: Imports): readonly string[] {
  const imports = references.get(path)?.imports;
  spend(1 + (imports?.length ?? 0));
  if (imports) return imports.filter(({ kind }) => kind === 'public').map((each) => each.path);
  const { dependency = [], publicDependency = [] } = builtInFile(path) ?? {};
  return publicDependency.map((index) => dependency[index] as string);
}
