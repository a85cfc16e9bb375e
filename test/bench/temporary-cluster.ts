import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { LocalCluster } from '../../src/cli/cluster/local-cluster.ts';

/** Creates a cluster whose processes and files are removed when the benchmark exits, even on failure. */
export async function temporaryCluster(
  allowedOrigins: readonly string[] = [],
  nodes = 3,
): Promise<{ readonly cluster: LocalCluster; readonly dir: string }> {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-bench-'));
  const cluster = LocalCluster.create(dir, { nodes, basePort: await freeBasePort(nodes), allowedOrigins });
  process.on('exit', () => {
    for (const node of cluster.nodes) node.signal('SIGKILL');
    rmSync(dir, { recursive: true, force: true, maxRetries: 20 });
  });
  return { cluster, dir };
}
