/** Builds the objects that an application sends, and changes them afterwards. This file also runs in a page. */

/** Records are plain objects, instances with public fields, or instances with private fields and getters. */
export type Style = 'plain' | 'publicFields' | 'getters';

type Properties = Record<string, unknown>;

/** Describes an object as data that can be passed to a page. Other objects, arrays and scalars stand for themselves. */
export type Template =
  | { readonly $map: Properties }
  | {
      readonly $record: Properties;
      /** The argument of `withRecordName`. */
      readonly mark?: string;
      /** Set if an instance with getters needs `toJSON`, because JSON has only own properties. */
      readonly isJson?: boolean;
    };

class PublicFields {
  constructor(properties: Properties) {
    Object.assign(this, properties);
  }
}

class PrivateFields {
  readonly #state: Properties;

  constructor(state: Properties) {
    this.#state = state;
  }

  static stateOf(instance: PrivateFields): Properties {
    return instance.#state;
  }
}

function withGetters(properties: Properties, isJson: boolean): object {
  class WithGetters extends PrivateFields {}
  for (const name of Object.keys(properties))
    Object.defineProperty(WithGetters.prototype, name, {
      get() {
        return PrivateFields.stateOf(this)[name];
      },
    });
  if (isJson)
    Object.defineProperty(WithGetters.prototype, 'toJSON', {
      value() {
        return PrivateFields.stateOf(this);
      },
    });
  return new WithGetters(properties);
}

/** Builds new objects from a template. Beside class instances, a map is a `Map`. */
export function build(given: unknown, style: Style, mark: (name: string, value: object) => object): unknown {
  if (typeof given !== 'object' || given === null) return given;
  if (given instanceof Date) return new Date(given);
  if (given instanceof Uint8Array) return new Uint8Array(given);
  if (Array.isArray(given)) return given.map((item) => build(item, style, mark));
  const entriesOf = (properties: object) =>
    Object.entries(properties).map(([name, item]) => [name, build(item, style, mark)] as const);
  if (!('$map' in given || '$record' in given)) return Object.fromEntries(entriesOf(given));
  const template = given as Template;
  if ('$map' in template)
    return style === 'plain'
      ? Object.fromEntries(entriesOf(template.$map))
      : new Map(entriesOf(template.$map));
  const properties = Object.fromEntries(entriesOf(template.$record));
  let record: object = properties;
  if (style === 'publicFields') record = new PublicFields(properties);
  if (style === 'getters') record = withGetters(properties, template.isJson === true);
  return template.mark === undefined ? record : mark(template.mark, record);
}

/** Changes everything within an object in place, and returns another value for a primitive. Most results still fit the schema. */
export function change(value: unknown): unknown {
  if (typeof value === 'number') return value ^ 1;
  if (typeof value === 'bigint') return value ^ 1n;
  if (typeof value === 'boolean') return !value;
  if (typeof value === 'string') return `${value}!`;
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof Date) value.setTime(value.getTime() + 1);
  else if (value instanceof Uint8Array) value.set(value.map((byte) => byte ^ 1));
  else if (value instanceof Map) for (const [key, item] of value) value.set(key, change(item));
  else {
    const state = value instanceof PrivateFields ? PrivateFields.stateOf(value) : (value as Properties);
    // With another topic, a faulty producer would wait for metadata instead of failing the property.
    for (const name of Object.keys(state)) if (name !== 'topic') state[name] = change(state[name]);
    if (Array.isArray(value)) value.pop();
  }
  return value;
}
