/** Runs a node that has nothing but the core. The argument is its config, as JSON. */
import { MetadataImage } from '../../../src/core/cluster/metadata/image.ts';
import { nodeConfig } from '../../../src/core/server/config/config-check.ts';
import { CoreNode } from '../../../src/core/server/core-node.ts';
import { realPlatform } from '../../../src/core/server/real-platform.ts';

const { config, platform } = await realPlatform(nodeConfig(JSON.parse(process.argv[2] ?? '')), []);
const node = await CoreNode.open(config, platform, { empty: MetadataImage.empty([]), features: [] });
await (await node.start()).joined;
