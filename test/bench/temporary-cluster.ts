import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { LocalCluster } from '../../src/cli/cluster/local-cluster.ts';

/**
 * Creates a three-node cluster whose processes and files are removed when the benchmark exits, even on
 * failure.
 */
export async function temporaryCluster(
  allowedOrigins: readonly string[] = [],
): Promise<{ readonly cluster: LocalCluster; readonly dir: string }> {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-bench-'));
  const cluster = LocalCluster.create(dir, { nodes: 3, basePort: await freeBasePort(3), allowedOrigins });
  process.on('exit', () => {
    for (const node of cluster.nodes) node.signal('SIGKILL');
    rmSync(dir, { recursive: true, force: true, maxRetries: 20 });
  });
  return { cluster, dir };
}
