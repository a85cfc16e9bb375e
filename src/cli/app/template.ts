/** The files of a new application. They work as ES modules and as CommonJS, and use no validation library. */

import { EDITION } from '../../core/platform/editions.ts';

export const declaration = (name: string): string => `import { defineApp, typed } from 'odradek/app';

// A Standard Schema, such as one of zod or Valibot, would also check values at run time.
const Visit = typed<{ name: string }>();

export default defineApp({ name: '${name}', edition: ${EDITION} })
  .topic('visits', { value: Visit })
  .queue('welcomes', { value: Visit, result: typed<string>() })
  .view('visitors', ({ visits }, { count }) =>
    visits.groupBy((visit) => visit.name).aggregate('totals', { visits: count() }),
  )
  .worker('welcomes', async ({ value }, { app }) => {
    await app.topics.visits.send({ key: value.name, value });
    return \`Hello, \${value.name}!\`;
  });
`;

export const testOf = (
  specifier: string,
): string => `import { deepStrictEqual, strictEqual } from 'node:assert';
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { startApp } from 'odradek/testing';
import app from '${specifier}';

test('a visitor is greeted and counted', { timeout: 60_000 }, async (context) => {
  const running = await startApp(app);
  context.after(() => running.stop());
  const { welcomes } = running.queues;

  await welcomes.add({ name: 'Ada' }, { jobId: 'first' });

  strictEqual(await welcomes.waitForJob('first'), 'Hello, Ada!');
  // A view follows its input asynchronously.
  while (!(await running.views.visitors.get('Ada'))) await setTimeout(50);
  deepStrictEqual((await running.views.visitors.get('Ada'))?.value, { visits: 1 });
});
`;

export const TSCONFIG = `{
  "compilerOptions": {
    "strict": true,
    "target": "es2022",
    "module": "nodenext",
    "jsx": "react-jsx",
    "types": ["node"],
    "allowImportingTsExtensions": true,
    "skipLibCheck": true,
    "noEmit": true
  }
}
`;

/** `odradek-cluster` keeps its secrets in data/cluster. */
export const GITIGNORE = 'node_modules/\n/data/cluster/\n*.env\n';
