import { PLAN_MS, type Plan } from './plan.ts';

/** Formats a plan for display: seeds, fault frequencies, workload rates and the schedule. */
export function planText(plan: Plan): string {
  const { seed, diskSeed, networkSeed, workloadSeed, nodes, forMs, ratios, pausesMs, steps, hasLogins } =
    plan;
  const weights = Object.entries(ratios).filter(([, weight]) => weight > 0);
  const sum = weights.reduce((all, [, weight]) => all + weight, 0);
  const share = (weight: number) => `${((100 * weight) / sum).toFixed(1)} %`;
  const busy = Object.entries(pausesMs).map(([name, pauseMs]) =>
    pauseMs === 0 ? `no ${name}` : `${name} every ${pauseMs} ms`,
  );
  return [
    `seed ${seed}; disk seed ${diskSeed}, network seed ${networkSeed}, workload seed ${workloadSeed}`,
    `${nodes} nodes, running for ${forMs} ms${hasLogins ? ', with authentication' : ''}`,
    `faults drawn: ${weights.map(([kind, weight]) => `${kind} ${share(weight)}`).join(', ') || 'by hand'}`,
    `workloads: ${busy.join(', ')}`,
    ...stepLines(plan.steps),
    `${steps.length} faults`,
  ].join('\n');
}

function stepLines(steps: Plan['steps']): string[] {
  let atMs = 0;
  const width = String(PLAN_MS).length;
  return steps.map(({ afterMs, forMs, fault: { kind, ...params } }) => {
    atMs += afterMs;
    return `  at ${String(atMs).padStart(width)} ms for ${String(forMs).padStart(width)} ms ${kind} ${JSON.stringify(params)}`;
  });
}
