import { resolve } from 'node:path';

const ROOT = resolve(import.meta.dirname, '../../..');

/** Maps each file that lists the features of the shipped node to the text of one that lists none. */
export const WITHOUT_FEATURES = new Map(
  ['features', 'metadata'].map((name) => [
    resolve(ROOT, `src/node/${name}.ts`),
    "export * from '../../test/core/alone/no-features.ts';",
  ]),
);
