import { useMemo, useState } from 'preact/hooks';
import { BOX, layoutOf, pathOf } from './layout.ts';
import type { PartNode } from './nodes.ts';

/** Draws the parts as a list over their edges. Screen readers and narrow screens get each part's inputs as text instead. */
export function Graph({ nodes }: { readonly nodes: readonly PartNode[] }) {
  const { boxes, edges, width, height } = useMemo(() => layoutOf(nodes), [nodes]);
  const [active, setActive] = useState<string>();
  // The list follows the flow of the data, which ends at the pages.
  const listed = boxes.toSorted((a, b) => Number(a.node.id === 'pages') - Number(b.node.id === 'pages'));
  return (
    <div class="panel graph" style={{ '--width': `${BOX.width}px`, '--height': `${BOX.height}px` }}>
      <svg width={width} height={height} aria-hidden="true">
        {edges.map((edge, at) => (
          <path
            key={at}
            d={pathOf(edge)}
            class={edge.from === active || edge.to === active ? 'active' : ''}
          />
        ))}
      </svg>
      <ul aria-label="Parts">
        {listed.map(({ node, x, y }) => (
          <li
            key={node.id}
            class={node.findings[0].level}
            style={{ left: `${x}px`, top: `${y}px` }}
            onPointerEnter={() => setActive(node.id)}
            onPointerLeave={() => setActive(undefined)}
            onFocusIn={() => setActive(node.id)}
            onFocusOut={() => setActive(undefined)}
          >
            <Part node={node} />
          </li>
        ))}
      </ul>
    </div>
  );
}

function Part({ node: { kind, name, endUsers, link, inputs, findings } }: { readonly node: PartNode }) {
  return (
    <>
      <small>
        {kind}
        {endUsers && ` · users read ${endUsers}`}
      </small>
      {link ? (
        <a href={link} title={name} aria-label={`${kind} ${name}`}>
          {name}
        </a>
      ) : (
        <b>{name}</b>
      )}
      <span title={findings[0].label}>{findings[0].label}</span>
      {inputs.length > 0 && (
        <p>
          from {inputs.map((id) => (id === 'outbox:outbox' ? 'outbox' : id.replace(':', ' '))).join(', ')}
        </p>
      )}
    </>
  );
}
