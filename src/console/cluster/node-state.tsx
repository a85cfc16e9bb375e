import type { NodeRow } from './node-rows.ts';

/** A degraded node may also be fenced, but restarting it would not help. */
export function NodeState({ isDown, isDegraded, isDiskFull, drain }: NodeRow) {
  if (isDiskFull) return <span class="tag bad">disk full</span>;
  if (isDegraded) return <span class="tag bad">degraded</span>;
  if (isDown) return <span class="tag bad">down</span>;
  return drain ? <span class="tag">{drain}</span> : <span class="tag good">up</span>;
}
