import { expect, test } from 'vitest';
import { scratchDirectory } from '../../scratch.ts';
import { runScript } from './support/run-script.ts';

test('a file that is collected without being closed is closed, and does not end the process', () => {
  const path = `${scratchDirectory('odradek-abandoned-')}/a`;
  const { stdout, stderr } = runScript(`
    import { readdirSync } from 'node:fs';
    import { setImmediate } from 'node:timers/promises';
    import { setFlagsFromString } from 'node:v8';
    import { runInNewContext } from 'node:vm';
    import { nodeDisk } from './src/core/platform/disk/node-disk.ts';
    setFlagsFromString('--expose-gc');
    const collect = runInNewContext('gc');
    const descriptors = () => readdirSync('/dev/fd').length;
    await (await nodeDisk.open(${JSON.stringify(path)}, { create: true })).close();
    const before = descriptors();
    await nodeDisk.open(${JSON.stringify(path)}).then(() => {});
    for (let turn = 0; turn < 1000 && descriptors() > before; turn++) {
      collect();
      await setImmediate();
    }
    await setImmediate();
    console.log(descriptors() - before);`);
  expect({ stdout, stderr }).toEqual({ stdout: '0\n', stderr: '' });
});
