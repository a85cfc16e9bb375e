/**
 * The plans that have ever failed, which `make sim KEPT=1` replays. The file holds whole plans, because an edit of
 * a generator changes the plan that a seed produces.
 */

import { appendFileSync, readFileSync } from 'node:fs';
import type { Plan } from './plan.ts';

/** Relative to the repository's root, in which the simulator runs. It has one entry per line. */
export const KEPT_FILE = 'chaos/plans/kept.jsonl';
const REASON_LENGTH_MAX = 200;

export interface KeptPlan {
  /** The generator that produced the plan. */
  readonly scenario: string;
  /** How the plan failed, in one line. */
  readonly reason: string;
  readonly plan: Plan;
}

export function keptPlans(file = KEPT_FILE): KeptPlan[] {
  const lines = readFileSync(file, 'utf8').split('\n');
  return lines.filter((line) => line.trim() !== '').map((line) => JSON.parse(line));
}

/** Appends a plan and returns its line, or undefined if the file already has the plan. */
export function keepPlan({ scenario, reason, plan }: KeptPlan, file = KEPT_FILE): string | undefined {
  const text = JSON.stringify(plan);
  if (keptPlans(file).some((kept) => JSON.stringify(kept.plan) === text)) return undefined;
  const oneLine = reason.replace(/\s+/g, ' ').slice(0, REASON_LENGTH_MAX);
  const line = JSON.stringify({ scenario, reason: oneLine, plan });
  // An entry that was pasted from a log may lack its line break.
  const separator = /[^\n]$/.test(readFileSync(file, 'utf8')) ? '\n' : '';
  appendFileSync(file, `${separator}${line}\n`);
  return line;
}
