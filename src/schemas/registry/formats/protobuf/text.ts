/**
 * Formats a syntax tree as .proto text, with the declaration order and layout that Confluent's registry uses.
 * Comments are omitted.
 */
import { spend, spendOnText } from '../work-budget.ts';
import {
  byOneof,
  declaredBy,
  type Enum,
  type Extension,
  type Field,
  type Message,
  type Option,
  type ProtoFile,
  type Service,
} from './syntax.ts';
import { mapOf } from './types.ts';

export function writeProto(file: ProtoFile): string {
  const head = [
    ...(file.syntax === ''
      ? []
      : [
          file.syntax.startsWith('edition')
            ? `edition = "${file.syntax.slice(8)}";`
            : `syntax = "${file.syntax}";`,
        ]),
    ...(file.package === '' ? [] : [`package ${file.package};`]),
  ];
  const imports = ['', 'weak', 'public', 'option'].flatMap((kind) =>
    file.imports
      .filter((each) => each.kind === kind)
      .map(({ path }) => `import ${kind === '' ? '' : `${kind} `}"${path}";`),
  );
  const parts = [
    imports,
    file.options.map(optionStatement),
    [...file.messages.flatMap(message), ...file.enums.flatMap(enumeration)],
    file.extensions.flatMap(extension),
    file.services.flatMap(service),
  ];
  const lines = [...head, ...parts.filter(({ length }) => length > 0).flatMap((part) => ['', ...part])];
  for (const line of lines) spendOnText(line);
  return lines
    .map(
      (line) => `${line}
`,
    )
    .join('');
}

const message = ({ name, ...parts }: Message): readonly string[] =>
  block(declaration(`message ${name}`, parts.visibility), content(parts));

/** Writes the part between the braces of a message. */
function content(parts: Omit<Message, 'name'>): readonly (readonly string[])[] {
  const members = byOneof(parts);
  const sections = [
    parts.fields.filter(({ oneof }) => oneof === undefined).map((each) => member(field(each), [each])),
    parts.oneofs.map(({ name, options }) => {
      const fields = members.get(name) ?? [];
      return member(block(`oneof ${name}`, [options.map(optionStatement), fields.flatMap(field)]), fields);
    }),
    parts.ranges.filter((range) => range.startsWith('extensions')).map((range) => member([`${range};`], [])),
    parts.extensions.map((each) => member(extension(each), each.fields)),
    [
      ...parts.messages.map((each) => ({ lines: message(each), types: [each.name], isMap: false })),
      ...parts.enums.map((each) => member(enumeration(each), [])),
    ],
  ];
  return [
    parts.ranges.filter((range) => range.startsWith('reserved')).map((range) => `${range};`),
    parts.options.map(optionStatement),
    ...keepingIndexes(sections, parts.nestedNames).map((section) => section.flatMap(({ lines }) => lines)),
  ];
}

/** A statement of a message, with the nested types that it declares. */
interface Member {
  readonly lines: readonly string[];
  readonly types: readonly string[];
  readonly isMap: boolean;
}

const member = (lines: readonly string[], fields: readonly Field[]): Member => ({
  lines,
  types: declaredBy(fields),
  isMap: fields.some(({ type }) => mapOf(type) !== undefined),
});

/**
 * Reorders the statements of a message, if necessary, so that each nested message keeps the index by which
 * serialized records identify it. The formatter normally prints fields first, which can shift the indexes,
 * because map and group fields implicitly declare nested types. The entry types of maps may change index,
 * since no record refers to one.
 */
function keepingIndexes(
  sections: readonly (readonly Member[])[],
  nestedNames: readonly string[],
): readonly (readonly Member[])[] {
  const indexes = new Map(nestedNames.map((name, at) => [name, at]));
  const indexOf = ({ types }: Member): number => indexes.get(types[0] as string) ?? 0;
  const isPinned = ({ types, isMap }: Member): boolean => types.length > 0 && !isMap;
  const members = sections.flat();
  const written = members.flatMap<string | undefined>(({ types, isMap }) => (isMap ? [undefined] : types));
  if (written.every((name, at) => name === undefined || (indexes.get(name) ?? at) === at)) return sections;
  const waiting = members.filter(isPinned).sort((a, b) => indexOf(b) - indexOf(a));
  const ordered: Member[] = [];
  let count = 0;
  const add = (next: Member): void => {
    ordered.push(next);
    count += next.types.length;
  };
  for (const next of members.filter((each) => !isPinned(each))) {
    while (waiting.length > 0 && indexOf(waiting.at(-1) as Member) <= count) add(waiting.pop() as Member);
    add(next);
  }
  return [[...ordered, ...waiting.reverse()]];
}

function field({ label, type, name, number, group, options }: Field): readonly string[] {
  const words = `${label === '' ? '' : `${label} `}${group ? `group ${group.name}` : `${type} ${name}`} = ${number}`;
  return group
    ? block(`${words}${optionList(options)}`, content(group))
    : [`${words}${optionList(options)};`];
}

const enumeration = ({ name, visibility, ranges, options, values }: Enum): readonly string[] =>
  block(declaration(`enum ${name}`, visibility), [
    [
      ...ranges.map((range) => `${range};`),
      ...options.map(optionStatement),
      ...values.map((value) => `${value.name} = ${value.number}${optionList(value.options)};`),
    ],
  ]);

const extension = ({ of, fields }: Extension): readonly string[] =>
  block(`extend ${of}`, [fields.flatMap(field)]);

const service = ({ name, options, methods }: Service): readonly string[] =>
  block(`service ${name}`, [
    options.map(optionStatement),
    methods.flatMap(({ name, request, response, options }) => {
      const rpc = `rpc ${name} (${request}) returns (${response})`;
      return options.length === 0 ? [`${rpc};`] : block(rpc, [options.map(optionStatement)]);
    }),
  ]);

const declaration = (head: string, visibility: string | undefined): string =>
  visibility ? `${visibility} ${head}` : head;

const optionStatement = ({ name, value }: Option): string => `option ${name} = ${value};`;

function optionList(options: readonly Option[]): string {
  const texts = options.map(({ name, value }) => `${name} = ${value}`);
  if (texts.length < 2) return texts.length === 0 ? '' : ` [${texts[0]}]`;
  return ` [\n${texts.map((text) => `  ${text}`).join(',\n')}\n]`;
}

function block(head: string, parts: readonly (readonly string[])[]): readonly string[] {
  const lines = paragraphs(
    parts.map((part) => part.flatMap((text) => spendOnText(text).split('\n')).map((line) => `  ${line}`)),
  );
  spend(2 * lines.length);
  return lines.length === 0 ? [`${head} {}`] : [`${head} {`, ...lines, '}'];
}

/** Joins the non-empty parts with blank lines. */
const paragraphs = (parts: readonly (readonly string[])[]): readonly string[] =>
  parts.filter(({ length }) => length > 0).flatMap((lines, at) => (at === 0 ? lines : ['', ...lines]));
