import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { FAULTS } from '../../chaos/faults/index.ts';
import { keepPlan, keptPlans } from '../../chaos/plans/kept.ts';
import { planOf } from '../../chaos/plans/scenarios.ts';
import { WORKLOAD_KINDS } from '../../chaos/workloads/workloads.ts';

const NUMBER = expect.any(Number);
const WORKLOAD_NAMES = WORKLOAD_KINDS.map(({ name }) => name);
/** The parameters that every generated fault of a kind has. */
const REQUIRED = new Map(
  await Promise.all(
    FAULTS.map(async ({ kind, params }) => {
      const samples = await fc.sample(params as fc.Arbitrary<object>, { seed: 1, numRuns: 20 });
      return [
        kind,
        Object.keys(samples[0]).filter((key) => samples.every((sample) => key in sample)),
      ] as const;
    }),
  ),
);

// A run ignores an unknown workload, so after a rename the kept plan would pass without testing anything.
test.each(keptPlans())('the kept plan with seed $plan.seed is still valid', ({ scenario, reason, plan }) => {
  expect([scenario, reason]).toEqual([expect.stringMatching(/^\w+$/), expect.stringMatching(/^.+$/)]);
  expect(plan).toMatchObject({
    seed: NUMBER,
    diskSeed: NUMBER,
    networkSeed: NUMBER,
    workloadSeed: NUMBER,
    nodes: NUMBER,
    forMs: NUMBER,
    ratios: {},
  });
  expect(WORKLOAD_NAMES).toEqual(expect.arrayContaining(Object.keys(plan.pausesMs)));
  for (const step of plan.steps) {
    expect(step).toMatchObject({ afterMs: NUMBER, forMs: NUMBER });
    expect([...REQUIRED.keys()]).toContain(step.fault.kind);
    expect(Object.keys(step.fault)).toEqual(expect.arrayContaining(REQUIRED.get(step.fault.kind) ?? []));
  }
});

function emptyFile(): string {
  const directory = mkdtempSync(join(tmpdir(), 'kept-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'kept.jsonl');
  writeFileSync(file, '');
  return file;
}

test('keeps each plan once, with its reason on one line', async () => {
  const file = emptyFile();
  const entry = { scenario: 'any', reason: '2 anomalies\n  lost write', plan: await planOf(1) };
  const line = keepPlan(entry, file);
  expect(keepPlan({ ...entry, reason: 'another failure' }, file)).toBeUndefined();
  expect(readFileSync(file, 'utf8')).toBe(`${line}\n`);
  expect(keptPlans(file)).toEqual([{ ...entry, reason: '2 anomalies lost write' }]);
});

test('appends after a pasted entry that lacks its line break', async () => {
  const file = emptyFile();
  const entries = [await planOf(1), await planOf(2)].map((plan) => ({
    scenario: 'any',
    reason: 'stuck',
    plan,
  }));
  writeFileSync(file, JSON.stringify(entries[0]));
  keepPlan(entries[1], file);
  expect(keptPlans(file)).toEqual(entries);
});
