/**
 * Avro schemas in a few characters:
 *
 *     int  null|string  [int]  <int>  int@date         a primitive type, a union, an array, a map, a logical type
 *     R{a:int b/old:string=""}                         a record; b has an alias and a default
 *     E(RED GREEN=RED)  F#16                           an enum with its default; a fixed type of 16 bytes
 *     org.R/Old{...}  R                                a name with a namespace and an alias; a type defined before
 */
const PRIMITIVES = 'null boolean int long float double bytes string'.split(' ');

export function avroText(notation: string): string {
  let rest = notation;

  const taken = (pattern: RegExp): string | undefined => {
    const [match] = new RegExp(`^ *(?:${pattern.source})`).exec(rest) ?? [];
    if (match !== undefined) rest = rest.slice(match.length);
    return match?.trim();
  };
  const must = (pattern: RegExp): string => {
    const token = taken(pattern);
    if (token === undefined) throw new Error(`${notation}: expected ${pattern.source} before "${rest}"`);
    return token;
  };

  const union = (): unknown => {
    const lone = taken(/\|/);
    const branches = [type()];
    while (taken(/\|/)) branches.push(type());
    return branches.length > 1 || lone ? branches : branches[0];
  };
  const inner = (close: RegExp): unknown => {
    const type = union();
    must(close);
    return type;
  };
  const names = () => {
    const [name, ...aliases] = must(/[\w.]+(?:\/[\w.]+)*/).split('/');
    return { name: name as string, ...(aliases.length > 0 && { aliases }) };
  };
  const type = (): unknown => {
    if (taken(/\[/)) return { type: 'array', items: inner(/\]/) };
    if (taken(/</)) return { type: 'map', values: inner(/>/) };
    const named = names();
    const logicalType = taken(/@[\w-]+/)?.slice(1);
    if (logicalType) return { type: named.name, logicalType };
    const size = taken(/#\d+/);
    if (size) return { type: 'fixed', ...named, size: Number(size.slice(1)) };
    if (taken(/\(/)) {
      const symbols: string[] = [];
      while (!/^ *[=)]/.test(rest)) symbols.push(must(/\w+/));
      const standard = taken(/=\w+/)?.slice(1);
      must(/\)/);
      return { type: 'enum', ...named, symbols, ...(standard && { default: standard }) };
    }
    if (!taken(/\{/)) return named.name;
    const fields: unknown[] = [];
    while (!taken(/\}/)) fields.push(field());
    return { type: 'record', ...named, fields };
  };
  const field = (): unknown => {
    const named = names();
    must(/:/);
    const type = union();
    const standard = taken(/=(?:"[^"]*"|\{[^}]*\}|\[[^\]]*\]|[\w.+-]+)/)?.slice(1);
    return { ...named, type, ...(standard && { default: JSON.parse(standard) }) };
  };

  const schema = union();
  if (rest.trim() !== '') throw new Error(`${notation}: "${rest}" is left over`);
  return JSON.stringify(PRIMITIVES.includes(schema as string) ? { type: schema } : schema);
}
