import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { resolveConfig } from '../../src/core/server/config/config-sources.ts';
import {
  composeServices,
  environmentIn,
  FRAMEWORKS,
  hasTool,
  imageEnvironment,
  lint,
  plant,
  readConfigFile,
  root,
} from './support.ts';

const FILE = 'docker/Dockerfile';
const noHadolint = !hasTool('hadolint');
const hadolint = ['hadolint', '--no-color', '--failure-threshold', 'info'] as const;

test.skipIf(noHadolint)('the Dockerfile passes hadolint (needs hadolint)', async () => {
  expect(await lint(hadolint, FILE)).toEqual({ status: 0, output: '' });
});

test.skipIf(noHadolint).each([
  ['an unknown instruction', plant('COPY bin', 'COPPY bin')],
  ['a folder that is not absolute', plant('WORKDIR /opt/odradek', 'WORKDIR opt/odradek')],
  ['a stage that does not exist', plant('COPY --from=build /build/dist', 'COPY --from=biuld /build/dist')],
])('hadolint detects %s (needs hadolint)', async (_, error) => {
  expect((await lint(hadolint, FILE, error)).status).toBe(1);
});

test('the files that the Dockerfile copies exist and are not ignored', () => {
  const ignored = readFileSync(join(root, '.dockerignore'), 'utf8').split('\n');
  const sources = [...readConfigFile(FILE).matchAll(/^COPY (?!--from)(.+) \S+$/gm)].flatMap((match) =>
    (match[1] ?? '').split(' '),
  );
  expect(sources).toContain('src');
  for (const source of sources) expect(ignored).toContain(`!${source}`);
  for (const line of ignored.filter((each) => each.startsWith('!')))
    expect(sources, `${line} is not needed`).toContain(line.slice(1));
});

test('the image requires only node-specific settings', () => {
  const env = environmentIn(readConfigFile(FILE));
  // The environment includes the variables of the example command in the Dockerfile's header.
  expect(resolveConfig({ env }).config).toMatchObject({
    nodeId: 1,
    host: '0.0.0.0',
    dataDir: '/var/lib/odradek',
    edition: 2027,
  });
});

test('the image does not give an existing volume an edition', () => {
  expect(imageEnvironment()).not.toHaveProperty('ODRADEK_EDITION');
});

test('the nodes of compose.yaml find each other, and clients from outside find them all', () => {
  const services = composeServices('compose.yaml');
  const published = new Set<string>();
  for (const [name, { environment, ports }] of Object.entries(services)) {
    const { config } = resolveConfig({ env: { ...imageEnvironment(), ...environment } });
    expect(config).toMatchObject({ advertisedHost: name, edition: 2027, rack: 'local' });
    expect(Number(environment.ODRADEK_LOCAL_NODES)).toBe(Object.keys(services).length);
    expect(config.voters).toContainEqual({ id: config.nodeId, host: name, port: config.port });
    expect(ports).toContain(`127.0.0.1:700${config.nodeId}:${config.port}`);
    const listeners = Object.values(config.listeners);
    expect(listeners.map(({ encoding }) => encoding).sort()).toEqual(['kafka', 'websocket']);
    for (const { port, advertisedHost, advertisedPort } of listeners) {
      expect(advertisedHost).toBe('localhost');
      expect(ports).toContain(`127.0.0.1:${advertisedPort}:${port}`);
    }
    for (const each of ports) published.add(each.replace(/:\d+$/, ''));
  }
  expect(published.size).toBe(Object.values(services).flatMap(({ ports }) => ports).length);
});

test('compose.secure.yaml secures every service, and mounts only its own certificate', () => {
  const overrides = composeServices('compose.secure.yaml');
  const services = composeServices('compose.yaml');
  expect(Object.keys(overrides)).toEqual(Object.keys(services));
  for (const [name, { environment, env_file, volumes }] of Object.entries(overrides)) {
    expect(env_file).toEqual([expect.stringMatching(/^\$\{SECRETS:\?.*\}\/environment$/)]);
    expect(volumes).toEqual([`\${SECRETS}/${name}:/etc/odradek:ro`]);
    const secret = { ODRADEK_SECURITY_CLUSTER_SECRET: 'from the environment file' };
    const env = { ...imageEnvironment(), ...secret, ...services[name]?.environment, ...environment };
    expect(resolveConfig({ env }).config.security).toMatchObject({
      tls: { mode: 'required', certFile: '/etc/odradek/cert.pem', caFile: '/etc/odradek/ca.pem' },
      loginRequired: true,
      acls: true,
    });
  }
});

test('compose.yaml builds the image once, and restarts nodes that exit', () => {
  const services = Object.values(composeServices('compose.yaml'));
  expect(services.filter(({ build }) => build !== undefined)).toHaveLength(1);
  for (const { restart } of services) expect(restart).toBe('unless-stopped');
});

test("the sinks' libraries are dependencies by the time the image is pruned", () => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-image-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  copyFileSync(join(root, 'package.json'), join(dir, 'package.json'));
  const [, script = ''] =
    /node -e "(.*?)" +&& npm prune/.exec(readConfigFile(FILE).replaceAll('\\\n', '')) ?? [];
  execFileSync(process.execPath, ['-e', script], { cwd: dir });
  const namesIn = (from: string, field: string): string[] =>
    Object.keys(JSON.parse(readFileSync(join(from, 'package.json'), 'utf8'))[field]);
  expect(namesIn(dir, 'dependencies')).toEqual([
    ...namesIn(root, 'dependencies'),
    ...namesIn(root, 'peerDependencies').filter((name) => !FRAMEWORKS.includes(name)),
  ]);
});

test('the image runs as an unprivileged user, with Node.js as PID 1', () => {
  const lines = readConfigFile(FILE).split('\n');
  expect(lines).toContain('USER 1000:1000');
  expect(lines.find((line) => line.startsWith('ENTRYPOINT'))).toMatch(/^ENTRYPOINT \["node", /);
  expect(lines.some((line) => line.startsWith('HEALTHCHECK'))).toBe(true);
});
