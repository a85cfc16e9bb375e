import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import type { OdradekNode } from '../../src/node/odradek-node.ts';
import type { ClusterNode } from '../cluster/sim-cluster.ts';
import type { Invariant } from './invariant.ts';
import { InvariantViolation } from './violation.ts';

/** Checks that the feature level never decreases and never exceeds what any node supports. */
export class LevelWatch implements Invariant {
  readonly #reads = new Map<number, number>();

  attach({ id }: ClusterNode, { config }: OdradekNode): void {
    this.#reads.set(id, config.catalogueVersion);
  }

  onCommitted(before: MetadataImage, { featureLevel: level }: MetadataImage): void {
    if (level < before.featureLevel)
      throw new InvariantViolation('feature level decreased', `from ${before.featureLevel} to ${level}`);
    for (const [id, reads] of this.#reads) {
      if (reads < level)
        throw new InvariantViolation(
          'feature level not supported by a node',
          `${level}, node ${id} reads ${reads}`,
        );
    }
  }
}
