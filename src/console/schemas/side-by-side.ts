import { diffLines } from '../../core/platform/text/line-diff.ts';
import { prettyJson } from '../records/pretty-json.ts';

/** Formats a schema for display and diffing. Protobuf is left as written, and JSON is indented. */
export function schemaLines(schema: { readonly schema: string; readonly schemaType?: string }): string {
  return schema.schemaType === 'PROTOBUF' ? schema.schema.trim() : prettyJson(schema.schema);
}

/** One row of a side-by-side diff. A side without a line is undefined. */
export interface Pair {
  readonly before: string | undefined;
  readonly after: string | undefined;
  readonly isSame: boolean;
}

/** Builds a side-by-side diff, aligning common lines and pairing removed lines with added lines. */
export function sideBySide(before: string, after: string): Pair[] {
  const pairs: Pair[] = [];
  let removed: string[] = [];
  let added: string[] = [];
  const flush = () => {
    for (let at = 0; at < Math.max(removed.length, added.length); at++)
      pairs.push({ before: removed[at], after: added[at], isSame: false });
    [removed, added] = [[], []];
  };
  for (const { kind, text } of diffLines(before, after)) {
    if (kind === 'removed') removed.push(text);
    else if (kind === 'added') added.push(text);
    else {
      flush();
      pairs.push({ before: text, after: text, isSame: true });
    }
  }
  flush();
  return pairs;
}
