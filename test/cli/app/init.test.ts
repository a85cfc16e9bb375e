import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { initApp } from '../../../src/cli/app/init.ts';
import { root } from '../support/bin.ts';
import { Project } from './project.ts';

test('a new project gets the types of the oldest supported Node.js', () => {
  const project = new Project();
  initApp(project.directory, 'app.ts');
  const { engines } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const range = JSON.parse(project.read('package.json')).devDependencies['@types/node'];
  expect(range.match(/\d+/)[0]).toBe(engines.node.match(/\d+/)[0]);
});

test('a new project links to this copy of Odradek, so npm never looks its name up', () => {
  const project = new Project();
  const { written, warnings } = initApp(project.directory, 'app.ts');
  expect(readdirSync(project.directory).sort()).toEqual([...written].sort());
  expect(JSON.parse(project.read('package.json'))).toMatchObject({
    type: 'module',
    dependencies: { odradek: `file:${root}` },
  });
  expect(warnings).toEqual([expect.stringContaining('before you deploy')]);
});

test('an existing project keeps its files, module type, versions, scripts and formatting', () => {
  const manifest = {
    scripts: { test: 'jest' },
    devDependencies: { odradek: 'file:o.tgz', typescript: '5.9.2' },
  };
  const kept = { 'index.js': '', 'tsconfig.json': '{}', '.gitignore': 'dist' };
  const text = `\uFEFF${JSON.stringify(manifest, null, '\t').replaceAll('\n', '\r\n')}`;
  const project = new Project({ ...kept, 'package.json': text });

  expect(initApp(project.directory, './src/jobs.ts').next).toContain('npx tsx --test src/jobs.test.ts');
  for (const [name, content] of Object.entries(kept)) expect(project.read(name)).toBe(content);
  expect(project.read('package.json')).toMatch(/^\{\r\n\t"/);
  expect(JSON.parse(project.read('package.json'))).toEqual({
    scripts: { test: 'jest', dev: 'odradek dev src/jobs.ts' },
    dependencies: { tsx: expect.any(String) },
    devDependencies: { ...manifest.devDependencies, '@types/node': expect.any(String) },
  });
});

test.each([
  [{}, 'npm'],
  [{ 'pnpm-lock.yaml': '' }, 'pnpm'],
  [{ 'package.json': '{ "packageManager": "yarn@4.9.0" }' }, 'yarn'],
])('beside %j, the next commands are those of %s', (files, manager) => {
  expect(initApp(new Project(files).directory, 'app.ts').next).toEqual(
    ['install', 'run test', 'run dev'].map((command) => `${manager} ${command}`),
  );
});

test("the new application uses no name of the README's first program, which may have run on the node", () => {
  const project = new Project();
  initApp(project.directory, 'app.ts');
  const [, name] = /createTopic\(\{ name: ('\w+')/.exec(readFileSync(join(root, 'README.md'), 'utf8')) ?? [];
  expect(name).toBeDefined();
  expect(project.read('app.ts')).not.toContain(name);
});

test.each([
  [{ 'app.ts': 'mine' }, 'app.ts', 'app.ts exists'],
  [{ 'app.test.ts': 'mine' }, 'app.ts', 'app.test.ts exists'],
  [{ 'app.js': 'mine' }, 'app.ts', 'app.js exists'],
  [{ 'package.json': '{' }, 'app.ts', 'cannot read package.json'],
  [{ 'package.json': '[]' }, 'app.ts', 'must be objects'],
  [{}, 'shop', 'ends in .ts'],
  [{}, 'a/../../app.ts', 'relative path'],
  [{}, 'a;b.ts', 'plain'],
])('with %j, init of %s fails and writes nothing', (files, file, message) => {
  const project = new Project(files);
  expect(() => initApp(project.directory, file)).toThrow(message);
  const found = readdirSync(project.directory).map((name) => [name, project.read(name)]);
  expect(Object.fromEntries(found)).toEqual(files);
});
