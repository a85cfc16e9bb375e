/** A rolling upgrade from a release that took the placeholders in a node's file literally. */

import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { Odradek } from '../../src/client/node.ts';
import { type Command, start } from '../matrix/events/commands.ts';
import { builtRelease, hasCommit, ROOT, SLOW } from './checkout.ts';

const RELEASE = 'f02b889a';
const IDS = [1, 2, 3];
const PLACEHOLDER = `\${CLUSTER_SECRET}`;
const ENV = { CLUSTER_SECRET: 'the value of the variable', VOLUME: 'volume' };

test.runIf(hasCommit(RELEASE))(
  'a placeholder is accepted as the secret until the last upgrade',
  SLOW,
  async () => {
    const dir = mkdtempSync(join(tmpdir(), 'odradek-placeholders-'));
    onTestFinished(() => rmSync(dir, { recursive: true, force: true, maxRetries: 10 }));
    const base = await freeBasePort(IDS.length);
    const addressOf = (id: number) => `127.0.0.1:${base + id}`;
    const file = join(dir, 'node.yaml');
    const voters = IDS.map((id) => `${id}@${addressOf(id)}`);
    const nodes = new Map<number, Command>();
    const get = (id: number, path: string) => fetch(`http://${addressOf(id)}${path}`);
    const launch = (id: number, root: string, env: Record<string, string> = ENV) => {
      const config = { nodeId: id, port: base + id, voters, dataDir: join(dir, `\${VOLUME}-${id}`) };
      writeFileSync(`${file}.${id}`, JSON.stringify({ ...config, security: { clusterSecret: PLACEHOLDER } }));
      const node = start(['start', '--config', `${file}.${id}`], root, env);
      nodes.set(id, node);
      return node;
    };
    const untilInSync = async () => {
      for (const id of IDS)
        await expect.poll(() => get(id, '/insyncz').then(({ status }) => status, String)).toBe(200);
    };
    const accepts = (id: number, secret: string) =>
      start(['topics', 'list', '--bootstrap', `ws://${addressOf(id)}`], ROOT, {
        ODRADEK_SECURITY_CLUSTER_SECRET: secret,
      }).done.then(
        () => true,
        (error: Error) => (/authenticat/i.test(error.message) ? false : error),
      );
    const placeholdersAt = async (id: number) =>
      /^odradek_config_placeholders (\d+)/m.exec(await (await get(id, '/metrics')).text())?.[1];

    const previous = await builtRelease(RELEASE);
    for (const id of IDS) launch(id, previous);
    await untilInSync();
    const client = new Odradek({ bootstrap: IDS.map((id) => `ws://${addressOf(id)}`) });
    onTestFinished(() => client.close({ timeoutMs: 0 }));
    await client.admin().createTopic({ name: 't', partitions: 1 });
    const producer = client.producer();
    let written = 0;
    let subjects = 0;
    const register = (id: number) =>
      fetch(`http://${addressOf(id)}/registry/subjects/s${subjects++}/versions`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ schema: '"string"' }),
      }).then(({ status }) => status);
    const restart = async (id: number, env?: Record<string, string>) => {
      await nodes.get(id)?.end('SIGTERM');
      const node = launch(id, ROOT, env);
      await untilInSync();
      expect((await producer.send({ topic: 't', value: 'v' })).offset).toBe(written++);
      for (const each of IDS) await expect.poll(() => register(each)).toBe(200);
      return node.output;
    };

    const first = await restart(1);
    expect(first.stdout).toContain('used the placeholder in security.clusterSecret');
    await expect.poll(() => first.stdout).toContain('"nodes":[2,3]');
    await restart(2);
    // This node lacks the variable, so it still depends on the placeholder.
    expect((await restart(3, {})).stdout).toContain('security.clusterSecret is the text of a placeholder');
    expect(await accepts(1, PLACEHOLDER)).toBe(true);

    await restart(3);
    // The data directory is the placeholder that remains.
    for (const id of IDS) await expect.poll(() => placeholdersAt(id)).toBe('1');
    for (const id of IDS) expect(await accepts(id, PLACEHOLDER)).toBe(false);
    expect(await accepts(1, ENV.CLUSTER_SECRET)).toBe(true);
    expect(readdirSync(dir).filter((name) => name.startsWith(ENV.VOLUME))).toEqual([]);

    const identity = () => JSON.parse(readFileSync(join(dir, `\${VOLUME}-2/node.json`), 'utf8'));
    await expect.poll(identity).toMatchObject({ expandsVariables: true });
    await nodes.get(2)?.end('SIGTERM');
    await expect(launch(2, ROOT, {}).done).rejects.toThrow('CLUSTER_SECRET, which is not set');
    expect((await restart(2)).stdout).not.toContain('security.clusterSecret');
  },
);
