import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { packageVersion } from '../../src/core/platform/process/package.ts';
import { runBin } from '../cli/support/bin.ts';
import { start } from '../matrix/events/commands.ts';
import { scratchDirectory } from '../scratch.ts';
import { builtRelease, hasCommit, ROOT, SLOW } from './checkout.ts';

const RELEASE = 'f02b889a';

test.runIf(hasCommit(RELEASE))(
  'cluster describe shows the version of each node of a mixed cluster',
  SLOW,
  async () => {
    const dir = scratchDirectory('odradek-versions-');
    onTestFinished(() => rmSync(dir, { recursive: true, force: true, maxRetries: 10 }));
    const roots = [await builtRelease(RELEASE), ROOT];
    const base = await freeBasePort(2);
    const address = `127.0.0.1:${base + 1}`;
    for (const [index, root] of roots.entries()) {
      const nodeId = index + 1;
      const dataDir = join(dir, `${nodeId}`);
      // A node that is held at the old level for a rollback must still report its own version.
      const config = { nodeId, dataDir, port: base + nodeId, voters: [`1@${address}`], catalogueVersion: 21 };
      writeFileSync(`${dataDir}.json`, JSON.stringify(config));
      start(['start', '--config', `${dataDir}.json`], root);
    }
    const versions = async () => {
      const { stdout } = await runBin('odradek', ['cluster', 'describe', '--bootstrap', `ws://${address}`]);
      return Array.from(stdout.matchAll(/^ +\d +ws:.* (\S+)$/gm), ([, version]) => version);
    };
    await expect.poll(versions).toEqual(['0.1.0', packageVersion()]);
  },
);
