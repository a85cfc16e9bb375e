/** The builds of the client that run in Node.js. */

import { createRequire } from 'node:module';
import * as odradek from '../../../src/client/node.ts';
import * as schemas from '../../../src/schemas/serdes/index.ts';
import { runApplication } from './application.ts';
import type { Runtime } from './property.ts';

export const nodeSource: Runtime = (plan) => runApplication({ odradek, schemas }, plan);

/** Requires a build, and the global `WebSocket`. Vitest would transform the ES modules, so this loads their CommonJS form. */
export const browserBuild: Runtime = (plan) => {
  const load = (name: string) => createRequire(import.meta.url)(`../../../dist/browser/cjs/${name}.cjs`);
  return runApplication({ odradek: load('odradek'), schemas: load('schema') }, plan);
};
