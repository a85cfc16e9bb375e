import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { CLIENT_REFERENCE, writeClientReference } from '../../docs/generate/client-reference.ts';
import { pagesIn } from '../../docs/generate/markdown.ts';
import { Admin } from '../../src/client/admin/admin.ts';
import { CoreAdmin } from '../../src/core/client/admin/core-admin.ts';

const fresh = mkdtempSync(join(tmpdir(), 'odradek-reference-'));
const read = (directory: string, page: string) => readFileSync(join(directory, page), 'utf8');
let undocumented: string[];

beforeAll(async () => {
  undocumented = await writeClientReference(fresh);
});
afterAll(() => rmSync(fresh, { recursive: true, force: true }));

test('every public class, method, option and field has a docstring', () => {
  expect(undocumented).toEqual([]);
});

test('the client reference is up to date (run "make docs")', () => {
  expect(pagesIn(CLIENT_REFERENCE)).toEqual(pagesIn(fresh));
  for (const page of pagesIn(fresh)) expect(read(CLIENT_REFERENCE, page), page).toBe(read(fresh, page));
});

const INTERNAL_METHODS = ['constructor', 'bestEffort', 'countReplicas', 'admitBroker'];

test('the generator reaches all admin methods, and options that are inherited through mapped types', () => {
  const page = read(fresh, 'odradek/classes/Admin.md');
  const methods = [CoreAdmin, Admin]
    .flatMap(({ prototype }) => Object.entries(Object.getOwnPropertyDescriptors(prototype)))
    .filter(([name, { value }]) => !INTERNAL_METHODS.includes(name) && value?.name === name)
    .map(([name]) => name);
  expect(methods).toEqual(expect.arrayContaining(['createTopic', 'listQueues']));
  expect(methods.filter((name) => !page.includes(`# ${name}()`))).toEqual([]);
  const options = ['ProducerOptions', 'ProducerLimits', 'ConsumerLimits'].map((name) =>
    read(fresh, `odradek/type-aliases/${name}.md`),
  );
  for (const option of ['lingerMs', 'batchBytes', 'compressionLevel', 'requestTimeoutMs', 'fetchBytesMax'])
    expect(options.join()).toMatch(new RegExp(`\`${option}\\??\` \\|`));
});

test("each class has its own page, which its module's index lists", () => {
  const index = read(fresh, 'odradek/README.md');
  for (const name of ['Odradek', 'Admin', 'Producer', 'Consumer', 'Queue', 'KafkaError']) {
    expect(index).toContain(`[${name}](classes/${name}.md)`);
    expect(read(fresh, `odradek/classes/${name}.md`)).toContain(`# Class: ${name}`);
  }
});
