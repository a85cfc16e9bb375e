/**
 * Runs the services of the Compose files without Docker. Each service is a process on its own loopback address,
 * and a published port is a TCP relay on 127.0.0.1.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { blocksOf, Workstation } from './secure-page.ts';
import { composeServices, environmentIn, hasTool, imageEnvironment, root } from './support.ts';

const addressOf = (text: string) => text.replace(/node-(\d)/g, '127.0.1.$1');

async function relay(host: string, port: string): Promise<number> {
  const server = createServer((outside) => {
    const inside = connect({ host, port: Number(port) });
    for (const socket of [inside, outside])
      socket.on('error', () => {}).on('close', () => [inside, outside].map((each) => each.destroy()));
    outside.pipe(inside).pipe(outside);
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

/** Starts the services. Returns a function that replaces the published ports in a text with their relays. */
async function up(shell: Workstation, isSecure: boolean): Promise<(text: string) => string> {
  const containerPorts = ['7001', '7002', '7080', '9091', '9092'];
  const base = await freeBasePort(containerPorts.length);
  const inside = (text: string) =>
    addressOf(text).replace(/\b[79]0\d\d\b/g, (port) => String(base + 1 + containerPorts.indexOf(port)));
  const relays = new Map<string, number>();
  const outside = (text: string) => text.replace(/\b\d{4,5}\b/g, (port) => String(relays.get(port) ?? port));

  for (const [name, { environment, ports }] of Object.entries(composeServices('compose.yaml'))) {
    for (const [, published = '', own = ''] of ports.map((each) => each.split(':')))
      relays.set(published, await relay(addressOf(name), inside(own)));
    const secure = isSecure ? composeServices('compose.secure.yaml')[name] : undefined;
    // Compose resolves these paths against $SECRETS.
    const onHost = (path = '') => addressOf(path.replace(/^\$\{SECRETS.*?\}\//, ''));
    const [source, target = '/etc/odradek'] = secure?.volumes[0]?.split(':') ?? [];
    const variables = Object.entries({ ...imageEnvironment(), ...environment, ...secure?.environment }).map(
      ([key, value]) => [
        key,
        key.endsWith('ADVERTISED_PORT')
          ? outside(value)
          : inside(value).replace(target, join(shell.secrets, onHost(source))),
      ],
    );
    const node = spawn(process.execPath, [join(root, 'bin/odradek'), 'start'], {
      env: {
        ...(secure && environmentIn(shell.read(onHost(secure.env_file[0])))),
        ...Object.fromEntries(variables),
        ODRADEK_HOST: addressOf(name),
        ODRADEK_DATA_DIR: join(shell.machines, name),
      },
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    const exited = once(node, 'exit');
    onTestFinished(async () => {
      node.kill('SIGKILL');
      await exited;
    });
  }
  for (const name of Object.keys(composeServices('compose.yaml'))) {
    const status = async () => (await fetch(inside(`http://${name}:7080/readyz`))).status;
    await expect.poll(status, { timeout: 120_000 }).toBe(200);
  }
  return outside;
}

test('clients on the host reach every node of compose.yaml', { timeout: 300_000 }, async () => {
  const shell = new Workstation();
  const outside = await up(shell, false);
  const described = await shell.run(
    outside(`export ODRADEK_BOOTSTRAP=ws://localhost:17001
      odradek topics create orders --partitions 3
      printf '%s\\n' a b c | odradek produce orders
      odradek cluster describe`),
  );
  for (const port of ['7001', '7002', '7003']) {
    expect(described).toContain(outside(`localhost:1${port}`));
    expect((await fetch(outside(`http://127.0.0.1:${port}/metrics`))).status).toBe(200);
  }
  for (const [group, variables] of Object.entries({
    direct: 'ODRADEK_BOOTSTRAP=ws://localhost:17003',
    proxied: 'ODRADEK_BOOTSTRAP=ws://localhost:7002 ODRADEK_ONE_ADDRESS=true',
  })) {
    const values = await shell.run(
      outside(`${variables} odradek consume orders --group ${group} --exit-at-end --format '%v\\n'`),
    );
    expect(values.match(/^[abc]$/gm)?.sort()).toEqual(['a', 'b', 'c']);
  }
});

test.skipIf(!hasTool('openssl') || !hasTool('kcat'))(
  'compose.secure.yaml works with the steps of the page (needs openssl and kcat)',
  { timeout: 300_000 },
  async () => {
    const shell = new Workstation();
    const [prepare = ''] = blocksOf('Docker Compose');
    await shell.run(blocksOf('1.')[0]);
    await shell.run(addressOf(prepare));
    const outside = await up(shell, true);
    await shell.run(outside(/^export ODRADEK_BOOTSTRAP.*/m.exec(prepare)?.[0] ?? ''));
    await shell.run(blocksOf('4.')[0]?.replace(/^.*\n/, ''));

    const [program = '', kcat = '', , anonymous] = blocksOf('5.');
    await shell.runProgram(outside(program.replace(/wss:.*7001/, 'wss://localhost:17002')));
    expect(await shell.run(outside(kcat.replace(/a\.example.*/, 'localhost:19091')))).toMatch(/^tea$/m);
    expect((await shell.attempt(anonymous)).output).toContain('requires authentication');
  },
);
