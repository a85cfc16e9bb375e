import { spend } from '../work-budget.ts';
import type { Shape } from './shapes.ts';

/** One reason why a reader cannot read a writer's data. `path` is relative to the compared schemas. */
export interface Incompatibility {
  readonly path: string;
  readonly why: string;
}
export type Compare = (reader: Shape, writer: Shape) => readonly Incompatibility[];

/** Prepends a segment to the path of each incompatibility. */
export function at(path: string, incompatibilities: readonly Incompatibility[]): readonly Incompatibility[] {
  spend(2 * incompatibilities.length);
  return incompatibilities.map((incompatibility) => ({
    ...incompatibility,
    path: path + incompatibility.path,
  }));
}

/** Reports each limit, such as `maxLength`, that is stricter for the reader than for the writer. */
export function compareLimits(
  reader: ReadonlyMap<string, number>,
  writer: ReadonlyMap<string, number>,
): readonly Incompatibility[] {
  return [...reader].flatMap(([keyword, limit]) => {
    const before = writer.get(keyword);
    const isStricter =
      before === undefined || (/^min|Minimum/.test(keyword) ? limit > before : limit < before);
    return isStricter
      ? [{ path: '', why: `${keyword} is ${limit} for the reader, ${before ?? 'unlimited'} for the writer` }]
      : [];
  });
}
