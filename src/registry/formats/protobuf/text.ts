/** Writes a .proto file: the parts in the order and layout of Confluent's registry, without comments. */
import { spend, spendOnText } from '../effort.ts';
import {
  byOneof,
  type Enum,
  type Extension,
  type Field,
  type Message,
  type Option,
  type ProtoFile,
  type Service,
} from './syntax.ts';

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
  const imports = ['', 'weak', 'public'].flatMap((kind) =>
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

const message = ({ name, ...parts }: Message): readonly string[] => block(`message ${name}`, content(parts));

/** Writes the part between the braces of a message. */
const content = (parts: Omit<Message, 'name'>, members = byOneof(parts)): readonly (readonly string[])[] => [
  parts.ranges.filter((range) => range.startsWith('reserved')).map((range) => `${range};`),
  parts.options.map(optionStatement),
  parts.fields.filter(({ oneof }) => oneof === undefined).flatMap(field),
  parts.oneofs.flatMap(({ name, options }) =>
    block(`oneof ${name}`, [options.map(optionStatement), (members.get(name) ?? []).flatMap(field)]),
  ),
  parts.ranges.filter((range) => range.startsWith('extensions')).map((range) => `${range};`),
  parts.extensions.flatMap(extension),
  [...parts.messages.flatMap(message), ...parts.enums.flatMap(enumeration)],
];

function field({ label, type, name, number, group, options }: Field): readonly string[] {
  const words = `${label === '' ? '' : `${label} `}${group ? `group ${group.name}` : `${type} ${name}`} = ${number}`;
  return group
    ? block(`${words}${optionList(options)}`, content(group))
    : [`${words}${optionList(options)};`];
}

const enumeration = ({ name, ranges, options, values }: Enum): readonly string[] =>
  block(`enum ${name}`, [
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

/** The parts that have any lines, with an empty one between. */
const paragraphs = (parts: readonly (readonly string[])[]): readonly string[] =>
  parts.filter(({ length }) => length > 0).flatMap((lines, at) => (at === 0 ? lines : ['', ...lines]));
