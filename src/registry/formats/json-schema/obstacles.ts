import { spend } from '../effort.ts';
import type { Shape } from './shapes.ts';

/** Why a reader cannot read all that was written, and the path to the value, from the shapes that were compared. */
export interface Obstacle {
  readonly path: string;
  readonly why: string;
}
export type Compare = (reader: Shape, writer: Shape) => readonly Obstacle[];

/** Leads from the value around to the one that was compared. */
export function at(path: string, obstacles: readonly Obstacle[]): readonly Obstacle[] {
  spend(2 * obstacles.length);
  return obstacles.map((obstacle) => ({ ...obstacle, path: path + obstacle.path }));
}

/** A reader may not be stricter than the writer was. */
export function compareLimits(
  reader: ReadonlyMap<string, number>,
  writer: ReadonlyMap<string, number>,
): readonly Obstacle[] {
  return [...reader].flatMap(([keyword, limit]) => {
    const before = writer.get(keyword);
    const isStricter =
      before === undefined || (/^min|Minimum/.test(keyword) ? limit > before : limit < before);
    return isStricter
      ? [{ path: '', why: `${keyword} is ${limit} for the reader, ${before ?? 'unlimited'} for the writer` }]
      : [];
  });
}
