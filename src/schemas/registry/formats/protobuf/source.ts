/**
 * Parses a .proto file. protobufjs validates the text, and this parser keeps what protobufjs drops, such as
 * declaration order.
 */

import { InvalidSchema } from '../format.ts';
import { spend, spendOnName, spendOnText } from '../work-budget.ts';
import {
  declaredBy,
  type Enum,
  type Extension,
  type Field,
  type Import,
  type Message,
  type Method,
  type Oneof,
  type Option,
  type ProtoFile,
  type Service,
} from './syntax.ts';
import { validateProto } from './validate.ts';

/**
 * Matches one token or comment of a .proto file. Unterminated comments and strings also match, because
 * otherwise each later opening delimiter would rescan the rest of the text.
 */
const TOKEN =
  /\/\/[^\n]*|\/\*[\s\S]*?(?:\*\/|$)|("[^"\\]*(?:\\.[^"\\]*)*"?|'[^'\\]*(?:\\.[^'\\]*)*'?|\.?\d(?:[eE][+-]|[\w.])*|[\w.]+|\S)/g;

/** The maximum nesting depth of messages and of option values. */
const MAX_DEPTH = 100;

/**
 * The maximum number of fields in one message. It bounds the parse time of protobufjs, which is quadratic in
 * the number of fields.
 */
const MAX_FIELDS = 3_000;

/** A block such as `message A { ... }`, or a statement that ends with a semicolon. */
interface Statement {
  readonly head: readonly string[];
  readonly body: readonly Statement[] | undefined;
}

/**
 * Parses the text of a .proto file into a syntax tree.
 * @throws InvalidSchema
 */
export function readProto(text: string): ProtoFile {
  const statements = readStatements(text);
  spendOnFullNames(
    statements,
    bodies(statements, 'package')
      .flatMap(({ head }) => head)
      .join(''),
  );
  spendOnExtensions(statements);
  validateProto(text);
  const [syntax] = valuesOf(statements, 'syntax');
  const [edition] = valuesOf(statements, 'edition');
  const { messages, enums, extensions, options } = scope(statements);
  return {
    syntax:
      edition !== undefined ? `edition ${edition}` : syntax === 'proto3' || syntax === 'proto2' ? syntax : '',
    package:
      statements
        .find(({ head }) => head[0] === 'package')
        ?.head.slice(1)
        .join('') ?? '',
    imports: bodies(statements, 'import').map(({ head }): Import => {
      const kind = head[1] === 'public' || head[1] === 'weak' || head[1] === 'option' ? head[1] : '';
      return { kind, path: unquoted(head.slice(kind === '' ? 1 : 2)) };
    }),
    options,
    messages,
    enums,
    extensions,
    services: bodies(statements, 'service').map(service),
  };
}

function readStatements(text: string): readonly Statement[] {
  const tokens = [...text.matchAll(TOKEN)].flatMap(([, token]) => token ?? []);
  let next = 0;
  const block = (depth: number): readonly Statement[] => {
    if (depth > MAX_DEPTH) throw new InvalidSchema(`nested deeper than ${MAX_DEPTH} levels`);
    const statements: Statement[] = [];
    while (next < tokens.length && tokens[next] !== '}') {
      const head: string[] = [];
      // Braces inside an option value do not open a block.
      let open = 0;
      let deepest = 0;
      while (next < tokens.length) {
        const token = tokens[next] as string;
        const isValue = open > 0 || head[0] === 'option';
        if (open === 0 && (token === ';' || token === '}' || (token === '{' && !isValue))) break;
        if (token === '[' || token === '{') open++;
        if (token === ']' || token === '}') open--;
        if (open > MAX_DEPTH) throw new InvalidSchema(`nested deeper than ${MAX_DEPTH} levels`);
        deepest = Math.max(deepest, open);
        head.push(token);
        next++;
      }
      let body: readonly Statement[] | undefined;
      if (tokens[next] === '{') {
        next++;
        // `export message A` becomes `message A export`, so that the keyword always comes first.
        if (head.length === 3 && (head[0] === 'export' || head[0] === 'local'))
          head.push(head.shift() as string);
        body = block(depth + 1);
        if (head[0] !== 'enum' && countFields(body) > MAX_FIELDS) {
          throw new InvalidSchema(`${head[1]} has more than ${MAX_FIELDS} fields`);
        }
        if (head[0] !== 'enum') spend(countFields(body) ** 2 / 5);
        next++;
      } else if (tokens[next] === ';') next++;
      if (head[0] === 'package' && head.join('').split('.').length > MAX_DEPTH)
        throw new InvalidSchema(`the package has more than ${MAX_DEPTH} parts`);
      if (head[0] === 'option' || head.includes('[')) spendOnOptions(head, deepest);
      if (head.length > 0) statements.push({ head, body });
    }
    spendOnMembers(statements);
    return statements;
  };
  return block(0);
}

/**
 * Counts the length of each declaration's fully qualified name toward the request's CPU limit. protobufjs
 * builds all these names, so it copies a long package or message name once per nested declaration.
 */
function spendOnFullNames(statements: readonly Statement[], scope: string): void {
  for (const { head, body } of statements) {
    spendOnName(scope);
    if (body) spendOnFullNames(body, `${scope}.${head.join('')}`);
  }
}

/**
 * Counts the cost of `extend` blocks toward the request's CPU limit. The cost is quadratic: protobufjs
 * compares each extension field with the other fields of the extended message, and retries unresolved
 * extensions after each message declaration.
 */
function spendOnExtensions(statements: readonly Statement[]): void {
  const flat = (block: readonly Statement[]): Statement[] =>
    block.flatMap((statement) => [statement, ...flat(statement.body ?? [])]);
  const all = flat(statements);
  const fields = bodies(all, 'extend').reduce((sum, { body }) => sum + (body?.length ?? 0), 0);
  spend((fields * (fields + bodies(all, 'message').length)) / 2);
}

/**
 * Counts the cost of parsing options toward the request's CPU limit. It grows faster than the text, because
 * protobufjs copies a repeated option once per value, and stores the full path of each value.
 */
function spendOnOptions(tokens: readonly string[], depth: number): void {
  const longestName = tokens.reduce(
    (most, token) => (/^["']/.test(token) ? most : Math.max(most, token.length)),
    0,
  );
  spend(tokens.length ** 2 / 200 + (tokens.length * longestName * depth) / 32);
}

/**
 * Counts the cost of parsing a block, such as a message body, toward the request's CPU limit. The cost is
 * quadratic: protobufjs compares the block's options pairwise, and each member with every reserved name and
 * number.
 */
function spendOnMembers(statements: readonly Statement[]): void {
  const options = bodies(statements, 'option').length;
  const reserved = bodies(statements, 'reserved').reduce((sum, { head }) => sum + head.length, 0);
  spend(options ** 2 / 10 + (countFields(statements) * reserved) / 25);
}

const countFields = (statements: readonly Statement[]): number =>
  statements.reduce(
    (count, { head, body }) =>
      count + (head[0] === 'oneof' && body ? countFields(body) : head.includes('=') ? 1 : 0),
    0,
  );

/** Parses the declarations that can appear in both files and messages. */
function scope(statements: readonly Statement[]) {
  return {
    messages: bodies(statements, 'message').map(({ head, body }) => ({
      ...message(head[1] as string, body ?? []),
      visibility: head[2],
    })),
    enums: bodies(statements, 'enum').map(enumeration),
    extensions: bodies(statements, 'extend').map(
      ({ head, body }): Extension => ({ of: head.slice(1).join(''), fields: fieldsOf(body ?? []) }),
    ),
    options: bodies(statements, 'option').map(({ head }) => option(head.slice(1))),
  };
}

function message(name: string, statements: readonly Statement[]): Message {
  const oneofs = bodies(statements, 'oneof');
  const fields = [
    ...fieldsOf(statements),
    ...oneofs.flatMap(({ head, body }) =>
      fieldsOf(body ?? []).map((field) => ({ ...field, oneof: head[1] })),
    ),
  ];
  return {
    name,
    ...scope(statements),
    fields,
    nestedNames: nestedNames(statements),
    oneofs: oneofs.map(
      ({ head, body }): Oneof => ({ name: head[1] as string, options: scope(body ?? []).options }),
    ),
    ranges: rangesOf(statements),
  };
}

function nestedNames(statements: readonly Statement[]): readonly string[] {
  return statements.flatMap(({ head, body }) => {
    // Parse only the field's declaration and skip its body. Otherwise the body of a proto2 group would be
    // parsed again for each enclosing message.
    if (!isKeyword(head)) return declaredBy(fieldsOf([{ head, body: body && [] }]));
    if (head[0] === 'message') return head[1] as string;
    return head[0] === 'oneof' || head[0] === 'extend' ? nestedNames(body ?? []) : [];
  });
}

/** As in C, a leading zero makes a number octal. */
function integerOf(text = ''): number {
  const magnitude = Number(text.replace(/^-/, '').replace(/^0(?=\d)/, '0o'));
  return text.startsWith('-') ? 0 - magnitude : magnitude;
}

function enumeration({ head, body = [] }: Statement): Enum {
  return {
    name: head[1] as string,
    visibility: head[2],
    options: scope(body).options,
    ranges: rangesOf(body),
    values: body
      .filter(({ head }) => head[1] === '=')
      .map(({ head }) => {
        const [value, options] = withOptions(head);
        return { name: value[0] as string, number: integerOf(value.slice(2).join('')), options };
      }),
  };
}

function service({ head, body = [] }: Statement): Service {
  return {
    name: head[1] as string,
    options: scope(body).options,
    methods: bodies(body, 'rpc').map(({ head, body }): Method => {
      // The tokens have the form `rpc Name ( stream Request ) returns ( Response )`.
      const [request = [], response = []] = split(head.slice(2), 'returns').map((part) => part.slice(1, -1));
      return {
        name: head[1] as string,
        request: request.join(' '),
        response: response.join(' '),
        options: scope(body ?? []).options,
      };
    }),
  };
}

const KEYWORDS = new Set('message enum extend option oneof reserved extensions'.split(' '));

const fieldsOf = (statements: readonly Statement[]): readonly Field[] =>
  statements.filter(({ head }) => !isKeyword(head) && head.includes('=')).map(field);

/** Distinguishes a keyword from a field type of the same name, which is followed by a field name and `=`. */
const isKeyword = (head: readonly string[]): boolean =>
  KEYWORDS.has(head[0] as string) && (head[0] === 'option' || head[2] !== '=');

function field({ head, body }: Statement): Field {
  const [declaration, options] = withOptions(head);
  const at = declaration.indexOf('=');
  const words = declaration.slice(0, at - 1);
  const first = words[0];
  const label =
    (first === 'optional' || first === 'required' || first === 'repeated') && words.length > 1 ? first : '';
  const type = words.slice(label === '' ? 0 : 1);
  const name = declaration[at - 1] as string;
  const isGroup = type[0] === 'group' && body !== undefined;
  return {
    name: isGroup ? name.toLowerCase() : name,
    number: integerOf(declaration[at + 1]),
    label,
    type: isGroup ? name : type.join('').replace(',', ', '),
    oneof: undefined,
    group: isGroup ? message(name, body) : undefined,
    options,
  };
}

function withOptions(head: readonly string[]): readonly [readonly string[], readonly Option[]] {
  const at = head.indexOf('[');
  return at < 0 ? [head, []] : [head.slice(0, at), split(head.slice(at + 1, -1), ',').map(option)];
}

function option(tokens: readonly string[]): Option {
  const at = tokens.indexOf('=');
  return { name: tokens.slice(0, at).join(''), value: valueText(tokens.slice(at + 1)) };
}

/**
 * Formats an option value on one line. Strings get double quotes, and adjacent strings are concatenated as in
 * protoc.
 */
function valueText(tokens: readonly string[]): string {
  const texts: string[] = [];
  for (const token of tokens) {
    const text = token.startsWith("'")
      ? `"${token.slice(1, -1).replaceAll("\\'", "'").replaceAll('"', '\\"')}"`
      : token;
    const last = texts.at(-1);
    if (text.startsWith('"') && last?.startsWith('"'))
      texts[texts.length - 1] = spendOnText(last.slice(0, -1) + text.slice(1));
    else texts.push(text);
  }
  return texts
    .reduce((text, token, at) => {
      const isClose = /^[,:;\]]$/.test(token) || /^[-+[]$/.test(texts[at - 1] as string);
      return `${text}${isClose ? '' : ' '}${token}`;
    }, '')
    .trimStart();
}

const rangesOf = (statements: readonly Statement[]): string[] =>
  statements
    .filter(({ head }) => (head[0] === 'reserved' || head[0] === 'extensions') && head[2] !== '=')
    .map(({ head }) => valueText(head));

const bodies = (statements: readonly Statement[], keyword: string): readonly Statement[] =>
  statements.filter(({ head }) => head[0] === keyword && (keyword === 'option' || head[2] !== '='));

const valuesOf = (statements: readonly Statement[], keyword: string): string[] =>
  statements
    .filter(({ head }) => head[0] === keyword && head[1] === '=')
    .map(({ head }) => unquoted(head.slice(2)));

const unquoted = (tokens: readonly string[]): string => valueText(tokens).replace(/^"|"$/g, '');

/** Splits tokens at each separator that is outside brackets. */
function split(tokens: readonly string[], separator: string): string[][] {
  const parts: string[][] = [[]];
  let open = 0;
  for (const token of tokens) {
    if ('[{('.includes(token)) open++;
    if (']})'.includes(token)) open--;
    if (open === 0 && token === separator) parts.push([]);
    else parts.at(-1)?.push(token);
  }
  return parts;
}
