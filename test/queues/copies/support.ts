import type { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';

export const MARKER = 'ADA-LOVELACE';
export const DEADLINE_MS = 32_000;
export const ERASING = { erasureDeadlineMs: DEADLINE_MS };

/** Returns the files of all nodes that have the marker, with the names of topics in place of their ids. */
export function filesWithMarker({ nodes }: SimCluster): string[] {
  // The keys of a job store have the successor of each character.
  const forms = [Buffer.from(MARKER), Buffer.from(MARKER).map((byte) => byte + 1)];
  return nodes.flatMap(({ id, node, machine: { disk } }) => {
    const search = (path: string): string[] => {
      const bytes = disk.peek(path);
      if (!bytes) return disk.peekDurableNames(path).flatMap((name) => search(`${path}/${name}`));
      return forms.some((form) => Buffer.from(bytes).includes(Buffer.from(form))) ? [path] : [];
    };
    const topics = [...(node?.store.image.topics.values() ?? [])];
    return search('data').map((path) =>
      topics.reduce((text, each) => text.replace(each.id, each.name), `${id}:${path}`),
    );
  });
}
