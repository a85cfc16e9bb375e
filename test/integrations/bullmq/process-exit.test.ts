import { expect, test } from 'vitest';
import { outputOf, root } from '../../package/support.ts';
import { useCluster } from './support.ts';

const bull = useCluster();

const PROGRAM = `
  const { Queue, QueueEvents, setDefaultBackendFactory, Worker } = bullmq;
  setDefaultBackendFactory(odradekBackend({ bootstrap: process.argv[1] }));
  const options = { connection: {} };
  // The second pass opens the client again.
  for (const n of [1, 2]) {
    const [queue, events] = [new Queue('exit', options), new QueueEvents('exit', options)];
    const worker = new Worker('exit', async ({ data }) => data.n * 2, options);
    await events.waitUntilReady();
    console.log(await (await queue.add('double', { n })).waitUntilFinished(events));
    await Promise.all([queue, events, worker].map((each) => each.close()));
  }
  setTimeout(() => console.log('still running'), 20_000).unref();`;

test.each([
  ['module', `import * as bullmq from 'bullmq'; import { odradekBackend } from 'odradek/bullmq'; ${PROGRAM}`],
  [
    'commonjs',
    `const [bullmq, { odradekBackend }] = [require('bullmq'), require('odradek/bullmq')];
     (async () => { ${PROGRAM} })();`,
  ],
])('a program of the type %s exits once it has closed its objects', async (type, source) => {
  const args = [`--input-type=${type}`, '--eval', source, bull.cluster().bootstrap];
  expect(await outputOf(root, process.execPath, ...args)).toEqual({ stdout: '2\n4\n', stderr: '' });
});
