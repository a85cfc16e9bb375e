import { resolve } from 'node:path';

const ROOT = resolve(import.meta.dirname, '../../..');
const NO_FEATURES = "export * from '../../test/core/alone/no-features.ts';";

/** Maps each file that gives a node its features to the text of one that gives it none. */
export const WITHOUT_FEATURES = new Map([
  [resolve(ROOT, 'src/node/features.ts'), NO_FEATURES],
  [resolve(ROOT, 'src/node/metadata.ts'), NO_FEATURES],
  [resolve(ROOT, 'src/schemas/registry/serve.ts'), 'export const serveRegistry = async () => undefined;'],
]);
