/** The steps of `cluster remove` that only the controller can decide. */

import type { Admin } from '../../client/admin/admin.ts';
import type { ClusterPlan } from '../../client/admin/rebalance/target.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { note } from '../output.ts';
import { hiddenTopicsText } from './plan-text.ts';

/**
 * Unregisters a node, unless it is running. The controller checks that last, so a normal return confirms that the
 * node has no vote and no replica, not even of a topic that this client cannot see.
 * @returns false if the node is running
 */
export async function tryUnregister(admin: Admin, id: number): Promise<boolean> {
  try {
    await admin.unregisterBroker(id);
    return true;
  } catch (error) {
    if (!(error instanceof KafkaError)) throw error;
    if (error.code === 'BROKER_ID_NOT_REGISTERED') return true;
    if (error.code !== 'INVALID_REQUEST') throw error;
    if (error.message.includes(`broker ${id} is running`)) return false;
    const hidden = /~[^;]+/.exec(error.message);
    throw new Error(`node ${id} is still needed: ${hidden ? hiddenTopicsText(hidden) : error.message}`, {
      cause: error,
    });
  }
}

/** Sets the defaults that the feature level did not allow while the removed nodes were registered. */
export async function setDeferredDefaults(admin: Admin, defaults: ClusterPlan['defaults']): Promise<void> {
  if (Object.keys(defaults).length === 0) return;
  await admin.alterConfigs({ broker: 'all' }, defaults).catch((error: unknown) => {
    if (!(error instanceof KafkaError) || error.code !== 'UNSUPPORTED_VERSION') throw error;
    note(
      `the defaults for new topics are unchanged, so lower topicDefaults in the config files: ${error.message}`,
    );
  });
}
