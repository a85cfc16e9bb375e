/** The build does not rewrite the source, so the source itself must contain what bundles need. */

import { expect, test } from 'vitest';
import manifest from '../../package.json' with { type: 'json' };
import { sources } from './sources.ts';

/** Besides errors, the classes whose instances one entry point creates and another tests with `instanceof`. */
const VALUE_CLASSES = 'Branch Decimal Interval NumberLiteral OdradekRecord SchemaRegistry TimeValue'.split(
  ' ',
);

const files = sources()
  .filter(({ path }) => !path.startsWith('src/console/'))
  .map(({ path, lines }) => ({ path, text: lines.join('\n') }));

const classes = files.flatMap(({ path, text }) =>
  Array.from(text.matchAll(/^export (?:abstract )?class (\w+)([^{]*)/gm), ([, name, heritage]) => ({
    path,
    name,
    base: /.*extends (\w+)/s.exec(heritage)?.[1],
    isRegistered: text.includes(`\nregisterTwin('${name}', ${name});`),
  })),
);

const isError = (base: string | undefined): boolean =>
  base !== undefined &&
  (base.endsWith('Error') || classes.some((each) => each.name === base && isError(each.base)));

test('every exported error class and every value class is registered for instanceof across copies', () => {
  expect(classes.map(({ name }) => name)).toEqual(expect.arrayContaining(VALUE_CLASSES));
  const missing = classes
    .filter(
      ({ name, base, isRegistered }) => !isRegistered && (isError(base) || VALUE_CLASSES.includes(name)),
    )
    .map(({ path, name }) => `${path}: add registerTwin('${name}', ${name}); below the class.`);
  expect(missing).toEqual([]);
});

test('no two registered classes have the same name, which would make instanceof confuse them', () => {
  const names = classes.filter(({ isRegistered }) => isRegistered).map(({ name }) => name);
  expect(names.filter((name, index) => names.indexOf(name) !== index)).toEqual([]);
});

test("an optional peer is imported in a try block, so that an application's bundler does not require it", () => {
  const unguarded = files.flatMap(({ path, text }) =>
    Array.from(text.matchAll(/(try \{\n.*)?(?<!typeof )\bimport\('((?:@[^/']+\/)?[^/']+)/g))
      .filter(([, guard, name]) => !guard && name in manifest.peerDependencies)
      .map(([, , name]) => `${path}: make the import of ${name} the first statement of a try block.`),
  );
  expect(unguarded).toEqual([]);
});
