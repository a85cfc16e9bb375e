import { logs, minIsrs, moving, nodes, quorum, topics } from '../feeds.ts';

/** Returns what the feeds know of the cluster, or undefined until the nodes are listed. */
export function knownCluster() {
  const cluster = nodes.value.value;
  return (
    cluster && {
      cluster,
      quorum: quorum.value.value,
      disks: logs.value.value?.brokers,
      counts: logs.value.value?.counts,
      topics: topics.value.value ?? [],
      moving: moving.value,
      minIsrs: minIsrs.value.value,
    }
  );
}
