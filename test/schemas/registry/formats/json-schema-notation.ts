/**
 * JSON schemas in a few characters: JSON without its quotes, and
 *
 *     @string  @string{minLength:1}      {"type":"string"}, with other keywords; `null` is a type as well
 *     @open{a:@string,b!:@integer}       an object with these properties, of which b is required
 *     @closed{a:@string}                 the same without additional properties
 */
const TOKEN = /\s*("[^"]*"|[^\s{}[\]:,"@!]+|.)/gy;

export function jsonSchemaText(notation: string): string {
  const tokens = [...notation.matchAll(TOKEN)].map((match) => match[1] as string);
  const taken = (token: string): boolean => tokens[0] === token && tokens.shift() !== undefined;

  const value = (): unknown => {
    if (taken('@')) return typed(tokens.shift() as string);
    if (taken('{')) return members().schema;
    if (taken('[')) {
      const items: unknown[] = [];
      while (!taken(']')) {
        items.push(value());
        taken(',');
      }
      return items;
    }
    const token = tokens.shift() ?? '';
    return /^(-?\d.*|true|false|".*")$/.test(token) ? JSON.parse(token) : token;
  };

  const members = () => {
    const schema: Record<string, unknown> = {};
    const required: string[] = [];
    while (!taken('}')) {
      const name = (tokens.shift() ?? '').replaceAll('"', '');
      if (taken('!')) required.push(name);
      if (!taken(':')) throw new Error(`${notation}: no colon after ${name}`);
      schema[name] = value();
      taken(',');
    }
    return { schema, required };
  };

  const typed = (type: string): unknown => {
    const { schema, required } = taken('{') ? members() : { schema: {}, required: [] };
    if (type !== 'open' && type !== 'closed') return { type, ...schema };
    const closed = type === 'closed' && { additionalProperties: false };
    return { type: 'object', properties: schema, ...(required.length > 0 && { required }), ...closed };
  };

  const schema = value();
  if (tokens.length > 0) throw new Error(`${notation}: ${tokens.join('')} is left over`);
  return JSON.stringify(schema);
}
