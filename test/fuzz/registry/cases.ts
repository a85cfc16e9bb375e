/** Draws sequences of requests for every shape of schema, every graph of references and every route. */
import type { SchemaType } from '../../../src/schemas/registry/formats/format.ts';
import { registryRoutes } from '../../../src/schemas/registry/routes.ts';
import type { SchemasTopic } from '../../../src/schemas/registry/schemas-topic.ts';
import { type Draw, times } from '../harness/draw.ts';
import type { HttpRequest as Request } from '../harness/target.ts';
import { SHAPES, using } from './schemas.ts';

const TYPES: readonly SchemaType[] = ['AVRO', 'JSON', 'PROTOBUF'];
const GRAPHS = ['chain', 'diamonds', 'fan', 'cycle', 'history'] as const;
/** Only the methods and paths are used. */
const ROUTES = registryRoutes({} as SchemasTopic, '.', async () => '');
const QUERIES =
  'deleted deletedOnly permanent normalize verbose latestOnly force defaultToGlobal fetchMaxId format offset limit subject subjectPrefix key value aliases contextPrefix deletedAsNegative referenceFormat'.split(
    ' ',
  );
const FIELDS =
  'schema schemaType references metadata ruleSet id version compatibility compatibilityLevel normalize mode alias compatibilityGroup validateFields validateNewSchemas defaultMetadata overrideRuleSet __proto__'.split(
    ' ',
  );
const PARTS = 'tags properties sensitive domainRules name subject version toString'.split(' ');

const post = (path: string, body: object): Request => ({ method: 'POST', path, body: JSON.stringify(body) });
const level = (subject: string, compatibility: string): Request => ({
  ...post(`/config/${subject}`, { compatibility }),
  method: 'PUT',
});

/** Deletes, repeats or moves a piece of a text. */
function mutated(text: string, draw: Draw): string {
  const from = draw.below(draw.pick([100, text.length]));
  const piece = text.slice(from, from + 1 + draw.below(40));
  const at = draw.pick([from, draw.below(text.length)]);
  return (
    text.slice(0, at) +
    piece.repeat(draw.pick([0, 1, 2, 1000])) +
    text.slice(at + draw.pick([0, 1, piece.length]))
  );
}

function evolution(shape: (typeof SHAPES)[number], subject: string, n: number, draw: Draw): Request[] {
  const [first = '', second = ''] = [0, 1].map((version) => shape.make(n, version));
  const sent = (schema: string) => ({ schemaType: shape.type, schema });
  return [
    level(subject, 'FULL_TRANSITIVE'),
    post(`/subjects/${subject}/versions`, sent(first)),
    post(`/compatibility/subjects/${subject}/versions?verbose=true&normalize=true`, sent(second)),
    post(`/subjects/${subject}/versions`, sent(mutated(draw.pick([second, shape.make(8, 1)]), draw))),
    { method: 'GET', path: `/subjects/${subject}/versions/latest?format=serialized` },
  ];
}

function graph(
  kind: (typeof GRAPHS)[number],
  schemaType: SchemaType,
  subject: string,
  n: number,
  draw: Draw,
): Request[] {
  const count = Math.min(Math.ceil(n / 100), kind === 'history' ? 20 : 120);
  const depth = draw.pick([0, 400]);
  const node = (i: number, used: readonly number[], padding = 0, version = 1) =>
    post(`/subjects/${subject}-${i}/versions`, {
      schemaType,
      schema: using(
        schemaType,
        `T${i}`,
        used.map((each) => `T${each}`),
        depth,
        padding,
      ),
      references: used.map((each) => ({ name: `T${each}`, subject: `${subject}-${each}`, version })),
    });
  const last = (i: number): Request[] => [
    node(i, [i - 1], 100),
    { method: 'DELETE', path: `/subjects/${subject}-0` },
  ];
  switch (kind) {
    case 'chain':
      return [...times(count + 1, (i) => node(i, i === 0 ? [] : [i - 1])), ...last(count)];
    case 'diamonds':
      return [
        ...times(count + 1, (i) =>
          node(
            i,
            [i - 1, i - 2].filter((each) => each >= 0),
          ),
        ),
        ...last(count),
      ];
    case 'cycle':
      return [
        level(`${subject}-0`, 'NONE'),
        node(0, []),
        node(1, [0], 0, -1),
        node(0, [1], 0, -1),
        node(2, [1], 0, -1),
      ];
    case 'history':
      return [
        node(0, [], 10 * n),
        level(`${subject}-1`, 'FULL_TRANSITIVE'),
        ...times(count, (i) => node(1, [0], 30 * i)),
      ];
    case 'fan': {
      // One large schema under many names.
      const references = times(draw.pick([999, 5000]), (i) => ({
        name: `N${i}`,
        subject: `${subject}-0`,
        version: 1,
      }));
      const schema = using(schemaType, 'T', [], 0, 0);
      return [node(0, [], 10 * n), post(`/subjects/${subject}/versions`, { schemaType, schema, references })];
    }
  }
}

/** JSON text, since some of it is too deep for `JSON.stringify`. */
function hostileJson(n: number, draw: Draw): string {
  return draw.pick<() => string>([
    () =>
      draw.pick([
        '5',
        '-1',
        '1e400',
        '2147483647',
        '9007199254740991',
        'null',
        'true',
        '""',
        '[]',
        '{}',
        '[null]',
        '"\\ud800"',
      ]),
    () => JSON.stringify(draw.pick([...TYPES, 'IMPORT', 'NONE', 'READWRITE', '"int"'])),
    () => `"${'x'.repeat(draw.pick([30 * n, 1_100_000]))}"`,
    () => `${'['.repeat(5 * n)}${']'.repeat(5 * n)}`,
    () => `${'{"a":'.repeat(3 * n)}1${'}'.repeat(3 * n)}`,
    () => `[${times(5 * n, () => '0').join()}]`,
    () => JSON.stringify(times(5 * n, () => 'a')),
    () => JSON.stringify(Object.fromEntries(times(2 * n, (i) => [`k${i}`, 'v']))),
    () => `{"${draw.pick(PARTS)}":${hostileJson(n, draw)}}`,
    () => `{"${draw.pick(PARTS)}":${hostileJson(n, draw)}}`,
    () => `[${hostileJson(n, draw)}]`,
  ])();
}

function calls({ method, path }: (typeof ROUTES)[number], subject: string, n: number, draw: Draw): Request[] {
  const hostile = () =>
    draw.pick([
      '0',
      '-1',
      'latest',
      '1e9',
      '9'.repeat(400),
      'x'.repeat(3000),
      '%',
      '%00%1b',
      '__proto__',
      ':*:',
      `:.${subject}:s`,
      ':.',
      'true',
      'serialized',
    ]);
  const call = (): Request => {
    const filled = path.replace(/:\w+/g, (name) =>
      draw.below(3) === 0 ? hostile() : name === ':subject' ? subject : '1',
    );
    // Without a context, a change of the global mode would block the cases that follow.
    const context =
      method === 'PUT' || draw.below(4) === 0
        ? `/contexts/.${subject}${draw.pick(['', 'x'.repeat(2000)])}`
        : '';
    const query = times(draw.below(4), () => `${draw.pick(QUERIES)}=${draw.pick(['true', hostile()])}`).join(
      '&',
    );
    const target = `${context}${filled}?${query}${'&key=a&value=b'.repeat(draw.pick([0, 200]))}`;
    if (method === 'GET' || method === 'DELETE') return { method, path: target };
    const body = `{"schema":"\\"int\\"","${draw.pick(FIELDS)}":${hostileJson(n, draw)}}`;
    return {
      method,
      path: target,
      body: draw.pick([body, body, body, mutated(body, draw), hostileJson(n, draw)]),
    };
  };
  const metadata = { properties: draw.pick([null, { a: 'b' }]) };
  return [
    post(`/subjects/${subject}/versions`, { schema: '"int"', metadata }),
    ...times(method.startsWith('P') ? 12 : 4, call),
  ];
}

type Kind = readonly [name: string, requests: (subject: string, n: number, draw: Draw) => Request[]];

export const KINDS: readonly Kind[] = [
  ...SHAPES.map((shape): Kind => [`${shape.type} ${shape.name}`, (...args) => evolution(shape, ...args)]),
  ...TYPES.flatMap((type) =>
    GRAPHS.map((kind): Kind => [`${type} ${kind}`, (...args) => graph(kind, type, ...args)]),
  ),
  ...ROUTES.map((route): Kind => [`${route.method} ${route.path}`, (...args) => calls(route, ...args)]),
];
