/** Turns a feature into one test for each event. */
import { expect, onTestFinished, test } from 'vitest';
import { hasPostgres } from '../counterparts/postgres.ts';
import { hasCommit } from '../releases/checkout.ts';
import { RELEASES } from '../releases/releases.ts';
import { Cell } from './cell.ts';
import { EVENTS } from './events/index.ts';
import type { Event, Feature } from './feature.ts';
import { objectionsTo, symptomsOf } from './known-failures.ts';
import { Ledger } from './ledger.ts';
import type { CellMeta } from './report.ts';
import { textOf } from './site.ts';

export function testRow(name: string, feature: Feature): void {
  for (const [eventName, event] of Object.entries(EVENTS)) {
    const cellName = `${name}/${eventName}`;
    test(cellName, async ({ task, skip, signal }) => {
      const meta = task.meta as CellMeta;
      meta.exception = feature.exceptions?.[eventName];
      if (meta.exception !== undefined) return;
      skip(feature.needsPostgres === true && !hasPostgres, 'PostgreSQL is not installed');
      skip(eventName === 'upgrade' && !hasCommit(RELEASES[0]), 'a shallow clone lacks the previous release');
      const symptoms = symptomsOf(cellName);
      meta.problems = await runCell(feature, event, symptoms, signal);
      const objections = objectionsTo(meta.problems, symptoms);
      // The summary of CI has only the first line.
      if (objections.length > 0) throw new Error(`${objections.join('; ')}\nmake matrix ONLY=${cellName}`);
    });
  }
}

/** Returns the violations of a feature's guarantee during an event. */
async function runCell(
  feature: Feature,
  event: Event,
  symptoms: readonly RegExp[],
  timeout: AbortSignal,
): Promise<string[]> {
  const ledger = new Ledger();
  // CI repeats a test that has only timed out, which must not hide an earlier wrong result.
  let beforeTimeout: string[] = [];
  timeout.addEventListener('abort', () => {
    beforeTimeout = [...ledger.problems];
  });
  onTestFinished(() => expect(beforeTimeout, 'problems before the timeout').toEqual([]));
  const cell = new Cell(feature, await feature.create(ledger), ledger, symptoms);
  try {
    await event(cell);
    await cell.settle();
  } catch (error) {
    ledger.problems.add(textOf(error));
  } finally {
    await cell.close();
  }
  return [...ledger.problems];
}
