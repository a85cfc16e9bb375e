import { useState } from 'preact/hooks';
import { useFeeds } from '../feed.ts';
import { quorum, topics } from '../feeds.ts';
import { route } from '../navigation.ts';
import { may } from '../permissions.ts';
import { linkTo } from '../route.ts';
import { bytes, count, rate } from '../text/format.ts';
import { ConfigList } from '../topics/configs-tab.tsx';
import { Icon } from '../ui/icons.tsx';
import { nodeRate } from './history.ts';
import { knownCluster } from './known.ts';
import { type NodeRow, nodeRows } from './node-rows.ts';
import { NodeState } from './node-state.tsx';

/** Shows one node's state, load and broker configs. */
export function NodePage() {
  useFeeds(quorum);
  const [, id] = route.value.path;
  const known = knownCluster();
  if (!known || !topics.value.value) return <p class="waiting">Loading…</p>;
  const node = nodeRows(known).find((each) => String(each.id) === id);
  if (!node)
    return (
      <div class="empty">
        <p>There is no node {id}.</p>
        <p>
          <a href={linkTo([])}>All nodes</a>
        </p>
      </div>
    );
  return (
    <>
      <header class="page-head">
        <a class="up" href={linkTo([])} aria-label="All nodes">
          <Icon name="back" />
        </a>
        <h1>Node {node.id}</h1>
        <NodeState {...node} />
        <span class="facts">{[node.role, node.address, node.rack].filter(Boolean).join(' · ')}</span>
      </header>
      <Figures {...node} />
      {node.isDown ? (
        <p class="verdict neutral">
          A node reports its own configs, so they are unavailable while it is down.
        </p>
      ) : may('describeConfigs') ? (
        <Settings key={id} broker={node.id} />
      ) : (
        <p class="verdict neutral">Broker configs require the describeConfigs permission on the cluster.</p>
      )}
    </>
  );
}

function Settings({ broker }: { readonly broker: number }) {
  const [showsLevels, showLevels] = useState(false);
  return (
    <>
      <details class="log-levels" onToggle={({ currentTarget }) => showLevels(currentTarget.open)}>
        <summary>Log levels, until the next restart</summary>
        {showsLevels && <ConfigList resource={{ brokerLogger: broker }} mayAlter={may('alterConfigs')} />}
      </details>
      <ConfigList resource={{ broker }} mayAlter={may('alterConfigs')} />
    </>
  );
}

function Figures({ id, leads, replicas, logBytes, disk }: NodeRow) {
  const figures = {
    Leaders: count(leads),
    Replicas: count(replicas),
    'Records/s': rate(nodeRate(id)),
    'Log size': logBytes === undefined ? '–' : bytes(logBytes),
    'Disk free': disk ? bytes(disk.freeBytes) : '–',
  };
  return (
    <dl class="panel figures node-figures">
      {Object.entries(figures).map(([title, text]) => (
        <div key={title}>
          <dt>{title}</dt>
          <dd>{text}</dd>
        </div>
      ))}
    </dl>
  );
}
