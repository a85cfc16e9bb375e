import type { NodeConfigInput } from '../../../../src/core/server/config/config.ts';
import { startScene } from './scene.ts';

type Overrides = Partial<NodeConfigInput>;

/** A scene whose nodes can be restarted with other configs. */
export async function startSettingsScene(options: Parameters<typeof startScene>[0] = {}) {
  const scene = await startScene(options);
  const { cluster, world } = scene;
  /** Restarts the nodes one after another. */
  async function reconfigure(config: Overrides, ...ids: number[]) {
    for (const id of ids) {
      await scene.stop(id);
      cluster.member(id).config = config;
      cluster.start(cluster.member(id));
      await world.runUntil(() => cluster.isReady, 30_000);
      await scene.run(1_000);
    }
  }
  return {
    ...scene,
    reconfigure,
    /** Makes a node the controller. */
    async elect(id: number) {
      while (cluster.controller?.id !== id) {
        cluster.controller?.node?.raft.resign('a test asks for it');
        await scene.run(5_000);
      }
    },
    differingSettings: async () => (await world.settle(scene.admin.describeHealth())).differingSettings,
  };
}
