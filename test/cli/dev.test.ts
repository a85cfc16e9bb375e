import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import WebSocket from 'ws';
import { runBin, startBin } from './support/bin.ts';

async function startDev(dataDir: string) {
  const settings = ['port=0', 'kafka.port=0', 'registry.port=0', `dataDir=${dataDir}`];
  const node = startBin('odradek', ['dev', '--json', ...settings.flatMap((each) => ['--set', each])]);
  onTestFinished(() => void node.child.kill('SIGKILL'));
  let printed = '';
  node.child.stdout.on('data', (chunk) => {
    printed += chunk;
  });
  const addresses = () => /^\{[^}]*\}/m.exec(printed)?.[0] ?? '';
  await expect.poll(addresses).not.toBe('');
  return { ...node, ...JSON.parse(addresses()) };
}

async function connectFrom(origin: string, url: string) {
  const socket = new WebSocket(url, 'odradek.v1', { origin });
  await once(socket, 'open');
  socket.terminate();
}

test('odradek dev needs no set-up, and keeps its data after Ctrl-C', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-dev-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const first = await startDev(join(dir, 'data'));
  expect(first.kafka).toMatch(/^127\.0\.0\.1:[1-9]\d+$/);
  expect(readFileSync(join(first.data, '.gitignore'), 'utf8')).toBe('*\n');
  expect(await (await fetch(`${first.schemas}/subjects`)).json()).toEqual([]);
  const produced = await runBin('odradek', ['produce', 'notes', '--bootstrap', first.bootstrap], 'kept\n');
  expect(produced).toMatchObject({ status: 0, stderr: '' });

  await connectFrom('http://localhost:5173', first.bootstrap);
  await expect(connectFrom('http://localhost.example.org:5173', first.bootstrap)).rejects.toThrow('403');

  first.child.kill('SIGINT');
  expect(await first.ended).toMatchObject({
    status: 0,
    stderr: '',
    stdout: expect.not.stringMatching(/Fenced|lost its/),
  });
  const second = await startDev(first.data);
  const args = ['consume', 'notes', '--group', 'g', '--exit-at-end', '--bootstrap', second.bootstrap];
  expect((await runBin('odradek', args)).stdout).toBe('kept\n');
  second.child.kill('SIGINT');
  await second.ended;
});
