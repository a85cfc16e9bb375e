/**
 * The number of colours available for nodes. A node's colour is derived from its id, so it is the same in
 * every table and chart.
 */

const COLOURS = 8;

export const colourOf = (node: number): string => `node-${Math.abs(node) % COLOURS}`;

export function NodeMark({ id }: { readonly id: number | undefined }) {
  if (id === undefined) return <span class="bad">none</span>;
  return (
    <span class="node-mark">
      <i class={colourOf(id)} aria-hidden="true" />
      {id}
    </span>
  );
}

/**
 * Shows partition leadership as a bar in the nodes' colours, with one stripe per partition or, for large
 * topics, per node.
 */
export function LeaderBar({ leaders }: { readonly leaders: readonly (number | undefined)[] }) {
  const counts = new Map<number | undefined, number>();
  for (const leader of leaders) counts.set(leader, (counts.get(leader) ?? 0) + 1);
  const shares = [...counts].sort(([a = -1], [b = -1]) => a - b);
  const text = shares
    .map(([id, led]) => `${id === undefined ? 'no leader for' : `node ${id} leads`} ${led}`)
    .join(', ');
  const isFew = leaders.length <= 12;
  const strokes = isFew ? leaders.map((id) => [id, 1] as const) : shares;
  return (
    <span class={isFew ? 'threads few' : 'threads'} role="img" aria-label={text} title={text}>
      {strokes.map(([id, share], at) => (
        <i key={at} class={id === undefined ? 'no-leader' : colourOf(id)} style={{ flexGrow: share }} />
      ))}
    </span>
  );
}
