/**
 * Compatibility of arrays and objects. Whether an item or property can be added or removed depends on the
 * content model: an open model allows any undeclared member, a closed model allows none, and a partially open
 * model allows those that match a schema.
 */
import { enumerate, spend, spendOnText } from '../work-budget.ts';
import { at, type Compare, compareLimits, type Incompatibility } from './incompatibility.ts';
import type { ArrayShape, ObjectShape, Rest, Shape } from './shapes.ts';

export function compareArrays(
  reader: ArrayShape,
  writer: ArrayShape,
  compare: Compare,
): readonly Incompatibility[] {
  const incompatibilities = [...compareLimits(reader.limits, writer.limits)];
  if (reader.isUnique && !writer.isUnique)
    incompatibilities.push({ path: '', why: 'the reader requires unique items' });
  if (reader.every && writer.every) incompatibilities.push(...at('[]', compare(reader.every, writer.every)));
  else if (reader.every)
    incompatibilities.push({ path: '[]', why: 'the writer allows any item, the reader does not' });
  spend(2 * (reader.first.length + writer.first.length));
  for (let index = 0; index < Math.max(reader.first.length, writer.first.length); index++) {
    const [to, from] = [reader.first[index], writer.first[index]];
    incompatibilities.push(
      ...at(
        `[${index}]`,
        to && from
          ? compare(to, from)
          : to
            ? added(to, restOf(writer), compare)
            : removed(from as Shape, restOf(reader), compare),
      ),
    );
  }
  return [...incompatibilities, ...at('[]', compareRest(reader, writer, 'item', compare))];
}

/** The maximum number of matches of property names against `patternProperties` for one pair of objects. */
const MAX_MATCHES = 100_000;

export function compareObjects(
  reader: ObjectShape,
  writer: ObjectShape,
  compare: Compare,
): readonly Incompatibility[] {
  const names = reader.properties.size + writer.properties.size;
  if (names * (reader.patterns.length + writer.patterns.length) > MAX_MATCHES) {
    return [{ path: '', why: 'too many properties and patterns to be compared' }];
  }
  spend(2 * names);
  const incompatibilities = [...compareLimits(reader.limits, writer.limits)];
  for (const name of new Set([...writer.properties.keys(), ...reader.properties.keys()])) {
    const [to, from] = [reader.properties.get(spendOnText(name)), writer.properties.get(name)];
    const found =
      to && from
        ? compare(to, from)
        : to
          ? added(to, restOf(writer, name), compare)
          : removed(from as Shape, restOf(reader, name), compare);
    incompatibilities.push(...at(`.${name}`, found));
    const wasRequired = from !== undefined && writer.required.has(name);
    // Report a property that has become required and has no default. Skip a new property if the writer schema
    // allows arbitrary undeclared properties, because the call to `added` above has already checked that
    // case.
    if (
      to &&
      reader.required.has(name) &&
      !wasRequired &&
      !to.hasDefault &&
      (from || restOf(writer, name) !== 'open')
    ) {
      incompatibilities.push({
        path: `.${name}`,
        why: 'required by the reader, not by the writer, and it has no default',
      });
    }
  }
  return [
    ...incompatibilities,
    ...compareDependencies(reader, writer, compare),
    ...at('{}', compareRest(reader, writer, 'property', compare)),
  ];
}

function compareDependencies(
  reader: ObjectShape,
  writer: ObjectShape,
  compare: Compare,
): readonly Incompatibility[] {
  const incompatibilities: Incompatibility[] = [];
  for (const [name, required] of reader.dependentNames) {
    spend(4 + required.size);
    const before = writer.dependentNames.get(spendOnText(name));
    const more = [...required].filter((each) => !before?.has(spendOnText(each)));
    if (!before || more.length > 0)
      incompatibilities.push({
        path: `.${name}`,
        why: `the reader also requires ${enumerate(more)} when it is present`,
      });
  }
  for (const [name, schema] of reader.dependentSchemas) {
    spend(2);
    const before = writer.dependentSchemas.get(spendOnText(name));
    if (before) incompatibilities.push(...at(`.${name}`, compare(schema, before)));
    else
      incompatibilities.push({
        path: `.${name}`,
        why: 'the reader has a dependent schema for it, the writer has none',
      });
  }
  return incompatibilities;
}

/** The content model, which applies to undeclared items and properties. */
type Content = 'open' | 'closed' | Shape;

function restOf(shape: ArrayShape | ObjectShape, name?: string): Content {
  const { additional, unevaluated } = shape;
  if (shape.kind === 'object' && name !== undefined) {
    const fitting = shape.patterns.find(({ matches }) => matches(name));
    if (fitting) return fitting.shape;
  }
  if (additional === false) return 'closed';
  if (additional) return additional;
  if (unevaluated?.kind === 'nothing') return 'closed';
  if (unevaluated && unevaluated.kind !== 'anything') return unevaluated;
  return shape.kind === 'object' && shape.patterns.length > 0 ? 'closed' : 'open';
}

/** Checks an item or property that only the reader declares. */
function added(shape: Shape, before: Content, compare: Compare): readonly Incompatibility[] {
  if (before === 'closed') return [];
  if (before !== 'open') return compare(shape, before);
  return shape.kind === 'anything'
    ? []
    : [{ path: '', why: 'new to the reader, while the writer allowed anything there' }];
}

/** Checks an item or property that only the writer declares. */
function removed(shape: Shape, now: Content, compare: Compare): readonly Incompatibility[] {
  if (now === 'open') return [];
  if (now !== 'closed') return compare(now, shape);
  return shape.kind === 'nothing' ? [] : [{ path: '', why: 'written, but the reader does not allow it' }];
}

/** Compares the rules for additional and unevaluated items or properties. */
function compareRest(reader: Rest, writer: Rest, what: string, compare: Compare): readonly Incompatibility[] {
  const stricter = [
    {
      path: '',
      why: `the reader allows fewer additional ${what === 'item' ? 'items' : 'properties'} than the writer`,
    },
  ];
  const incompatibilities: Incompatibility[] = [];
  if (reader.additional === false) incompatibilities.push(...(writer.additional === false ? [] : stricter));
  else if (reader.additional) {
    if (writer.additional === undefined) incompatibilities.push(...stricter);
    else if (writer.additional) incompatibilities.push(...compare(reader.additional, writer.additional));
  }
  if (reader.unevaluated) {
    incompatibilities.push(
      ...(writer.unevaluated ? compare(reader.unevaluated, writer.unevaluated) : stricter),
    );
  }
  return incompatibilities;
}
