import type { MetadataImage } from '../cluster/metadata/image.ts';

/**
 * A part of a node that runs in the background or follows the cluster metadata. The node keeps one list of them.
 * It starts and notifies them in the order of that list, and closes them in reverse order.
 */
export interface NodeService {
  /** Called once the node has joined the metadata quorum. It is not called if the node stops before that. */
  start?(): void;
  /** Called after each change of the metadata image, also before `start` and after `close`. */
  onApplied?(before: MetadataImage, after: MetadataImage): void;
  /** Called once during shutdown, while the quorum, the connections and the logs are still open. */
  close?(): void;
}
