import { packageRoot } from '../core/platform/process/package.ts';
import type { NodeConfig } from '../core/server/config/config.ts';
import { realPlatform } from '../core/server/real-platform.ts';
import { consoleRoutes } from './console-files.ts';
import { OdradekNode } from './odradek-node.ts';

/**
 * Creates a node on the real platform, without starting it. Limits that are not among `explicitKeys` are lowered to
 * fit its memory.
 * @throws IdentityError, DiskError
 */
export async function createNode(
  written: NodeConfig,
  explicitKeys: Iterable<string> = [],
): Promise<OdradekNode> {
  const { config, platform } = await realPlatform(written, explicitKeys);
  const node = await OdradekNode.open(config, platform);
  node.http.add(...consoleRoutes(`${packageRoot}/dist/console`, () => node.store.image));
  return node;
}
