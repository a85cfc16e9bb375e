import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { AnyApp } from '../../../src/app/index.ts';
import { loadTarget, readEnvFile, targetText } from '../../../src/cli/app/environment.ts';
import { databaseName } from '../../../src/cli/app/remote-stores.ts';
import { configsFrom, wantsDecoratorMetadata } from '../../../src/cli/app/tsconfig.ts';
import { Project } from './project.ts';

const STAGING = {
  ODRADEK_BOOTSTRAP: 'ws://staging.invalid:7001',
  DATABASE_URL: 'postgres://me:secret@staging.invalid/shop',
  ODRADEK_USER: 'shop',
  ODRADEK_PASSWORD: 'a password',
};
const LOCAL = 'ws://127.0.0.1:22001';
const OWN = 'postgres://localhost/own';

type Variables = Record<string, string>;

/** `loaded` are the variables that the application's file loads itself, as dotenv does. */
async function start({
  file = STAGING as Variables,
  shell = {} as Variables,
  loaded = {} as Variables,
  named = undefined as string | undefined,
}) {
  const env: NodeJS.ProcessEnv = { ...shell };
  let seen: string | undefined;
  const load = async () => {
    for (const [name, value] of Object.entries(loaded)) if (!Object.hasOwn(env, name)) env[name] = value;
    seen = env.DATABASE_URL;
    return { name: 'shop', sourceConfig: () => ({ url: env.DATABASE_URL ?? '' }) } as AnyApp;
  };
  const target = await loadTarget(load, named, file, env);
  return { ...target, env, seen, text: targetText(target, env) };
}

test('the application and the command both use .env, and no password is shown', async () => {
  expect(await start({})).toMatchObject({
    env: STAGING,
    seen: STAGING.DATABASE_URL,
    text: 'shop uses the cluster ws://staging.invalid:7001 as shop, and the database shop at staging.invalid',
  });
});

test('the cluster that the application loads itself is used, and nothing of another', async () => {
  expect((await start({ file: {}, loaded: STAGING })).bootstrap).toBe(STAGING.ODRADEK_BOOTSTRAP);
  const loaded = { ODRADEK_BOOTSTRAP: LOCAL, DATABASE_URL: 'postgres://localhost/own' };
  expect((await start({ loaded })).env).toEqual(loaded);
});

test.each([{ named: LOCAL }, { shell: { ODRADEK_BOOTSTRAP: LOCAL } }])(
  'with %j, the database of another cluster is not used',
  async (given) => {
    expect((await start(given)).env).toEqual({ ODRADEK_BOOTSTRAP: LOCAL });
    expect((await start({ ...given, loaded: STAGING })).conflict?.message).toContain(
      'pairs the database shop',
    );
    const shell = { ...given.shell, DATABASE_URL: STAGING.DATABASE_URL };
    expect((await start({ ...given, shell, loaded: STAGING })).conflict).toBeUndefined();
  },
);

test('a declaration without a table drops no slot in the database of another cluster', async () => {
  const load = (shell: Variables, named: string) => {
    const env: NodeJS.ProcessEnv = { ...shell };
    const app = { sourceConfig: () => undefined, sinkConfigs: () => [] } as unknown as AnyApp;
    const dotenv = async () => {
      Object.assign(env, { ...STAGING, ...env });
      return app;
    };
    return loadTarget(dotenv, named, STAGING, env);
  };
  expect(await load({}, LOCAL)).toMatchObject({ slotUrl: '', conflict: undefined });
  expect((await load({}, STAGING.ODRADEK_BOOTSTRAP)).slotUrl).toBe(STAGING.DATABASE_URL);
  expect((await load({ DATABASE_URL: OWN }, LOCAL)).slotUrl).toBe(OWN);
});

test('a .env without a cluster is for this machine, unless the application loads it', async () => {
  const [file, named] = [{ DATABASE_URL: OWN }, STAGING.ODRADEK_BOOTSTRAP];
  expect((await start({ file })).seen).toBe(OWN);
  expect((await start({ file, named: LOCAL })).seen).toBe(OWN);
  expect(await start({ file, named })).toMatchObject({ seen: undefined, database: undefined, slotUrl: '' });
  expect(await start({ file, named, loaded: file })).toMatchObject({ slotUrl: OWN, conflict: undefined });
});

test('the cluster of .env is not used with another database than its own', async () => {
  const own = { DATABASE_URL: OWN };
  const local = { ...own, ODRADEK_BOOTSTRAP: 'ws://127.0.0.1:7001' };
  expect((await start({ shell: own })).env).toEqual(local);
  expect((await start({ loaded: own })).env).toEqual(local);
  expect((await start({ shell: own, loaded: STAGING })).env).toMatchObject(local);
  expect((await start({ shell: own, named: STAGING.ODRADEK_BOOTSTRAP })).env).toEqual({ ...STAGING, ...own });
  expect((await start({ shell: { DATABASE_URL: STAGING.DATABASE_URL } })).env).toEqual(STAGING);
});

test('a declaration inherits nothing from .env once it has loaded another cluster', async () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  const file = { ODRADEK_BOOTSTRAP: LOCAL, SHOP_PREFIX: 'dev_' };
  const load = (readsFirst: boolean) => {
    vi.stubEnv('ODRADEK_BOOTSTRAP', undefined);
    const declare = async () => {
      const early = readsFirst ? process.env.SHOP_PREFIX : undefined;
      process.env.ODRADEK_BOOTSTRAP = STAGING.ODRADEK_BOOTSTRAP;
      const name = `${early ?? process.env.SHOP_PREFIX ?? ''}shop`;
      return { name, sourceConfig: () => ({ url: '' }) } as AnyApp;
    };
    return loadTarget(declare, undefined, file);
  };
  expect(await load(false)).toMatchObject({ app: { name: 'shop' }, conflict: undefined });
  expect((await load(true)).conflict?.message).toContain('SHOP_PREFIX');
});

test('another spelling of a node is the same cluster', async () => {
  const file = { ...STAGING, ODRADEK_BOOTSTRAP: 'ws://a.invalid:1, ws://localhost:22001' };
  expect((await start({ file, named: LOCAL })).env).toEqual({ ...STAGING, ODRADEK_BOOTSTRAP: LOCAL });
});

test('credentials in the shell are not mixed with those of .env', async () => {
  for (const shell of [{ ODRADEK_TOKEN: 'a' }, { ODRADEK_USER: 'admin' }] as Variables[])
    expect((await start({ shell })).env).not.toHaveProperty('ODRADEK_PASSWORD');
  expect((await start({ shell: { ODRADEK_USER: 'shop' } })).env).toEqual(STAGING);
});

test('.env may be missing, or a directory', () => {
  const { directory } = new Project({
    '.env/bin': '',
    'a.env': '\uFEFFA="1 2" # A comment\r\nexport B=3\r\n',
  });
  expect(['.env', 'b.env', 'a.env'].map((name) => readEnvFile(join(directory, name)))).toEqual([
    {},
    {},
    { A: '1 2', B: '3' },
  ]);
});

test.each([
  ['A=1\n  # A=0\nB=2\n', { A: '1', B: '2' }],
  ['A=1\r\n \r\n\tB = 2 \r\n', { A: '1', B: '2' }],
  ['staging settings\nA=1\n=\nB=2', { A: '1', B: '2' }],
  ['A=\nB= # none\nC=""\nD=a=b#c\nD.e-f: g', { A: '', B: '', C: '', D: 'a=b', 'D.e-f': 'g' }],
  ['A="1\r\n  # 2\r\n\r\nB=3" # "4"\nC=\'5\n6\'\nD=`7\n8`', { A: '1\n  # 2\n\nB=3', C: '5\n6', D: '7\n8' }],
  ['A="1\\n2"\nB=\'1\\n2\'\nC="a \\"#\\""', { A: '1\n2', B: '1\\n2', C: 'a \\"#\\"' }],
  ['A="open\nB=2\nC="{"a":1}"\nB=3', { A: '"open', B: '3', C: '{"a":1}' }],
])('.env is read as dotenv reads it: %j', (text, variables) => {
  expect(readEnvFile(join(new Project({ '.env': text }).directory, '.env'))).toEqual(variables);
});

test.each([
  ['postgres://me:a/b?c@d@db.invalid:5433/shop?password=secret', 'shop at db.invalid:5433'],
  ['postgres:///shop?host=/run/postgresql', 'shop at /run/postgresql'],
  ['host=db password=secret', 'of an invalid URL'],
])('%s is named without its password', (url, name) => expect(databaseName(url, {})).toBe(name));

test('a tsconfig includes all that it extends, and the nearest setting applies', () => {
  const project = new Project({
    'api/tsconfig.json': '{ // "extends": "./no"\n "extends": ["../base", "@acme/config"] }',
    'base.json': '{ "extends": "./api/tsconfig.json", "compilerOptions": { "emitDecoratorMetadata": true } }',
    'node_modules/@acme/config/tsconfig.json': '{}',
  });
  const config = join(project.directory, 'api/tsconfig.json');
  expect(configsFrom(config).map((path) => path.split(/[\\/]/).at(-2))).toEqual([
    'api',
    'config',
    expect.stringContaining('odradek app-'),
  ]);
  expect(wantsDecoratorMetadata(config)).toBe(true);
  project.save('node_modules/@acme/config/tsconfig.json', '{ "emitDecoratorMetadata": false }');
  expect(wantsDecoratorMetadata(config)).toBe(false);
});
