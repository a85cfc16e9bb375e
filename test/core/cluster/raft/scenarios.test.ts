import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { retrace, runScenario } from './support/scenario/language.ts';

const directory = new URL('scenarios/', import.meta.url);

/** Run with `UPDATE=1` to regenerate the traces, then review the diff. */
for (const file of readdirSync(directory)) {
  const path = new URL(file, directory);
  const text = readFileSync(path, 'utf8');
  const title = /^# (.*(?:\n# .*)*)/.exec(text)?.[1]?.replaceAll('\n# ', ' ');
  it(`${file}: ${title}`, () => {
    expect(title, 'a scenario opens with a comment on what it shows').toBeDefined();
    if (process.env.UPDATE) {
      writeFileSync(path, retrace(text));
      return;
    }
    for (const { line, step, expected, actual } of runScenario(text))
      expect(`${step}\n${actual}`, `${file}:${line}`).toBe(`${step}\n${expected}`);
  });
}

it('rejects unknown steps, steps with no effect, and traces without a step', () => {
  const run = (text: string) => () => [...runScenario(text)];
  expect(run('nodes 3\nshake 2')).toThrow(/line 2, 'shake 2': no such step/);
  expect(run('nodes 3\ndeliver 1->2')).toThrow(/line 2, 'deliver 1->2': no such message/);
  expect(run('nodes 3\n\n  1 leads')).toThrow(/line 3 is a trace without a step/);
  expect(run('tick 1')).toThrow(/begins with 'nodes COUNT'/);
});
