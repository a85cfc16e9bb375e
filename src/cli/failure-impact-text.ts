import { WHILE_DISAGREEING } from '../core/client/admin/health/disagreements.ts';
import type { FailureReport } from '../core/client/admin/health/redundancy.ts';
import { printable } from '../core/platform/text/printable.ts';
import { impactTexts } from '../core/protocol/recovery/failure-impact.ts';
import { green, yellow } from './style.ts';

/** Formats what the failure of one node, machine or rack would affect. */
export function failureImpactText(
  { impacts, domainImpacts, advice }: FailureReport,
  nodesDisagree = false,
): string {
  if (advice.length === 0 && nodesDisagree) return yellow(WHILE_DISAGREEING);
  if (advice.length === 0) return green('If any one node fails, nothing is lost and nothing stops.');
  return impactTexts({ impacts: impacts ?? [], domainImpacts: domainImpacts ?? [] })
    .flatMap(({ title, lines }) => [yellow(`${title}:`), ...lines.map((line) => `  ${printable(line)}`)])
    .concat(advice.map((line) => printable(line)))
    .join('\n');
}
