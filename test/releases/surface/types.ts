/** Describes the declarations of every entry point, and the unexported types that they refer to. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { entryPointsOf } from '../checkout.ts';

const { SymbolFlags, TypeFlags, NodeBuilderFlags } = ts;
const NAMED_TYPE = SymbolFlags.Class | SymbolFlags.Interface | SymbolFlags.TypeAlias;
const FULL = NodeBuilderFlags.NoTruncation | NodeBuilderFlags.IgnoreErrors;
const OUR_FILE = /^(?!.*\/node_modules\/).*\/dist\/types\/(?!zod\/)/;
const DEFAULT_IN_DOCSTRING = /\bDefault:? (`[^`]+`|-?\d[\d,.]*\d|\d|true|false)/;

const printer = ts.createPrinter({ removeComments: true });
const NO_FILE = ts.createSourceFile('', '', ts.ScriptTarget.Latest);
const print = (node: ts.Node) =>
  printer.printNode(ts.EmitHint.Unspecified, node, NO_FILE).replace(/\s+/g, ' ');

/** False for what Node.js, a peer or zod declares. */
const isOurs = ({ declarations = [] }: ts.Symbol): boolean =>
  declarations.every((node) => OUR_FILE.test(node.getSourceFile().fileName));

const isPublic = (node: ts.Declaration | undefined): boolean =>
  !node ||
  (!(ts.getCombinedModifierFlags(node) & ts.ModifierFlags.NonPublicAccessibilityModifier) &&
    !ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'internal'));

const targetOf = (checker: ts.TypeChecker, symbol: ts.Symbol): ts.Symbol =>
  symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;

class TypeLines {
  readonly lines: string[] = [];
  /** The types that the lines name. */
  readonly mentioned = new Set<ts.Symbol>();
  readonly #checker: ts.TypeChecker;

  constructor(checker: ts.TypeChecker) {
    this.#checker = checker;
  }

  addSymbol(subject: string, symbol: ts.Symbol): void {
    const checker = this.#checker;
    const isClass = (symbol.flags & SymbolFlags.Class) !== 0;
    if (symbol.flags & NAMED_TYPE) {
      const declaration = symbol.declarations?.find((node) => !ts.isVariableDeclaration(node));
      const parameters = ts.getEffectiveTypeParameterDeclarations(declaration as ts.InterfaceDeclaration);
      this.lines.push(`${subject}: ${isClass ? 'class' : 'type'}`);
      for (const [at, node] of parameters.entries()) {
        const parameter = checker.typeParameterToDeclaration(
          checker.getTypeAtLocation(node),
          undefined,
          FULL,
        );
        this.lines.push(`${subject} <${at}>: ${node.default ? '' : 'required '}${this.#text(parameter)}`);
      }
      const type = checker.getDeclaredTypeOfSymbol(symbol);
      for (const base of type.isClassOrInterface() && isClass ? checker.getBaseTypes(type) : []) {
        if (isPublic(base.symbol.valueDeclaration))
          this.lines.push(`${subject} extends ${this.#typeText(base)}`);
        // Users see the members of an internal base class as members of the subclass.
        else this.#addMembers(subject, checker.getDeclaredTypeOfSymbol(base.symbol), true, type);
      }
      if (type.isUnion()) this.#addUnion(subject, type);
      else if (this.#isObject(type)) this.#addMembers(subject, type, isClass);
      else this.lines.push(`${subject} is: ${this.#text((declaration as ts.TypeAliasDeclaration).type)}`);
    }
    if (!(symbol.flags & SymbolFlags.Value)) return;
    const value = checker.getTypeOfSymbol(symbol);
    if (isClass || this.#isAnonymous(value))
      this.#addMembers(isClass ? `${subject} static` : subject, value, true);
    else this.lines.push(`${subject} value: ${this.#typeText(value)}`);
  }

  #isObject(type: ts.Type): boolean {
    if (type.isIntersection()) return type.types.every((part) => this.#isObject(part));
    const hasMembers = type.getProperties().length + type.getCallSignatures().length > 0;
    return (type.flags & TypeFlags.Object) !== 0 && hasMembers && !this.#checker.isArrayLikeType(type);
  }

  #isAnonymous(type: ts.Type): boolean {
    const isNamed = (type.aliasSymbol && isOurs(type.aliasSymbol)) || (type.symbol?.flags ?? 0) & NAMED_TYPE;
    return !isNamed && this.#isObject(type);
  }

  /** Each alternative has its own lines, so that a new one is an addition. */
  #addUnion(subject: string, { types }: ts.UnionType): void {
    for (const type of types) {
      const tags = type.getProperties().map((field) => this.#checker.getTypeOfSymbol(field));
      const tag = this.#isAnonymous(type) ? tags.find((each) => each.isStringLiteral()) : undefined;
      if (tag) this.#addMembers(`${subject} |${tag.value}`, type, false);
      else this.lines.push(`${subject} |${this.#typeText(type).replaceAll(': ', ':')}`);
    }
  }

  /** `isProvided` means that programs only use the object, so that a new member cannot break them. */
  #addMembers(subject: string, type: ts.Type, isProvided: boolean, subclass?: ts.Type): void {
    const checker = this.#checker;
    for (const signature of [...type.getCallSignatures(), ...type.getConstructSignatures()]) {
      if (!isPublic(signature.declaration)) continue;
      this.lines.push(`${subject} call: ${this.#signatureText(signature)}`);
    }
    for (const { keyType, type: value } of checker.getIndexInfosOfType(type))
      this.lines.push(`${subject} [${this.#typeText(keyType)}]: ${this.#typeText(value)}`);
    for (const member of type.getProperties()) {
      const { declarations = [] } = member;
      const isInherited = !isOurs(member) || (isProvided && this.#isOfBaseClass(member, type));
      if (isInherited || /^(#|__#|prototype$)/.test(member.name)) continue;
      const override = subclass
        ?.getProperties()
        .find(({ escapedName }) => escapedName === member.escapedName);
      if (override && override.valueDeclaration !== member.valueDeclaration) continue;
      if (declarations.length > 0 && !declarations.some(isPublic)) continue;
      const path = `${subject} ${checker.symbolToString(member)}`;
      const isOptional = (member.flags & SymbolFlags.Optional) !== 0;
      const need = isOptional ? 'optional' : isProvided ? 'provided' : 'required';
      this.lines.push(`${path}: ${need} ${this.#memberText(path, member)}`);
      const docstring = ts.displayPartsToString(member.getDocumentationComment(checker)).replace(/\s+/g, ' ');
      const documented = isOptional && DEFAULT_IN_DOCSTRING.exec(docstring)?.[1];
      if (documented) this.lines.push(`${path} default: ${documented.replaceAll('`', '')}`);
    }
  }

  #isOfBaseClass({ valueDeclaration }: ts.Symbol, { symbol }: ts.Type): boolean {
    const owner = valueDeclaration?.parent;
    return !!owner && ts.isClassDeclaration(owner) && owner !== symbol?.valueDeclaration;
  }

  /** Gives the members of an inline object their own lines, so that a new optional one is an addition. */
  #fieldText(path: string, type: ts.Type): string {
    if (this.#checker.isArrayType(type)) {
      const [element] = this.#checker.getTypeArguments(type as ts.TypeReference);
      return `${type.symbol.name}<${this.#fieldText(path, element)}>`;
    }
    if (type.isUnion() && !type.aliasSymbol)
      return type.types
        .map((each) => this.#fieldText(path, each))
        .sort()
        .join(' | ');
    if (!this.#isAnonymous(type)) return this.#typeText(type);
    this.#addMembers(path, type, false);
    return type.getCallSignatures().length > 0 ? 'function' : 'object';
  }

  /** Prefers the declaration, because the compiler expands some aliases, whose every change would then show here. */
  #memberText(path: string, member: ts.Symbol): string {
    const checker = this.#checker;
    const type = checker.getTypeOfSymbol(member);
    const node = member.valueDeclaration;
    const isField = node && (ts.isPropertySignature(node) || ts.isPropertyDeclaration(node));
    const isFlat = isField && node.type && !/{|=>/.test(node.type.getText());
    const isAsDeclared =
      isFlat && checker.getTypeOfSymbol(checker.getSymbolAtLocation(node.name) ?? member) === type;
    return isAsDeclared ? this.#text(node.type) : this.#fieldText(path, type);
  }

  #signatureText(signature: ts.Signature): string {
    const checker = this.#checker;
    const declared = signature.declaration as ts.SignatureDeclaration | undefined;
    const node =
      declared && checker.getSignatureFromDeclaration(declared) === signature
        ? ts.factory.createCallSignature(declared.typeParameters, declared.parameters, declared.type)
        : checker.signatureToSignatureDeclaration(signature, ts.SyntaxKind.CallSignature, undefined, FULL);
    return this.#text(node).replace(/;$/, '');
  }

  #typeText(type: ts.Type): string {
    return this.#text(this.#checker.typeToTypeNode(type, undefined, FULL));
  }

  #mention(name: ts.Identifier): void {
    // The compiler attaches the symbol to each name that it generates.
    const found = name.parent
      ? this.#checker.getSymbolAtLocation(name)
      : (name as { symbol?: ts.Symbol }).symbol;
    const symbol = found && targetOf(this.#checker, found);
    if (symbol?.declarations && symbol.flags & NAMED_TYPE && isOurs(symbol)) this.mentioned.add(symbol);
  }

  /** Omits the names of parameters, and sorts unions, whose order depends on unrelated declarations. */
  #text(root: ts.Node | undefined): string {
    const visit = (given: ts.Node): ts.Node => {
      if (ts.isIdentifier(given) && /^[A-Z]/.test(given.text)) this.#mention(given);
      // The printer would look for the text of a declared literal in the wrong file.
      if (
        given.parent &&
        (ts.isLiteralTypeNode(given) || ts.isTemplateLiteralTypeNode(given)) &&
        !ts.isImportTypeNode(given.parent)
      )
        return ts.factory.createTypeReferenceNode(given.getText());
      if (ts.isStringLiteral(given)) return ts.factory.createStringLiteral(given.text);
      const node = ts.visitEachChild(given, visit, undefined);
      if (ts.isParameter(node))
        return ts.factory.createParameterDeclaration(
          [],
          node.dotDotDotToken,
          '_',
          node.questionToken,
          node.type,
        );
      if (!ts.isUnionTypeNode(node)) return node;
      return ts.factory.createUnionTypeNode(node.types.toSorted((a, b) => (print(a) < print(b) ? -1 : 1)));
    };
    return print(visit(root as ts.Node))
      .replace(/import\(.*?\)\./g, '')
      .replaceAll('"', "'");
  }
}

export function typeLines(dir: string): string[] {
  const entries = Array.from(entryPointsOf(dir), ([entry, { types }]) => ({ entry, path: join(dir, types) }));
  entries.push({ entry: 'odradek(browser)', path: join(dir, 'dist/client/browser.d.ts') });
  const options: ts.CompilerOptions = {
    module: ts.ModuleKind.NodeNext,
    lib: ['lib.es2023.d.ts', 'lib.esnext.disposable.d.ts'],
    types: [],
    strict: true,
    exactOptionalPropertyTypes: true,
  };
  const host = ts.createCompilerHost(options);
  // The types of Node.js and of the peers appear only by name, and loading them would take most of the time.
  host.fileExists = (path) => !path.startsWith(`${dir}/node_modules/`) && existsSync(path);
  const program = ts.createProgram(
    entries.map(({ path }) => path),
    options,
    host,
  );
  const checker = program.getTypeChecker();
  const types = new TypeLines(checker);
  const subjects = new Map<ts.Symbol, string>();
  for (const { entry, path } of entries) {
    const module = checker.getSymbolAtLocation(program.getSourceFile(path) as ts.SourceFile) as ts.Symbol;
    for (const exported of checker.getExportsOfModule(module)) {
      const symbol = targetOf(checker, exported);
      const [subject, first] = [`type ${entry} ${exported.name}`, subjects.get(symbol)];
      if (first) types.lines.push(`${subject}: see ${first}`);
      else types.addSymbol(subject, symbol);
      subjects.set(symbol, first ?? entry);
    }
  }
  for (const symbol of types.mentioned)
    if (!subjects.has(symbol)) types.addSymbol(`type (unexported) ${symbol.name}`, symbol);
  return types.lines;
}
