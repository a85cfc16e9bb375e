/**
 * Tracks the cluster's feature level: the protocol version that every node can read and that may therefore be
 * written. The level rises when the last node is upgraded and never falls (compare KIP-584). Brokers report
 * their version when they register and in every heartbeat, and the controller keeps it only in memory.
 */

import { KafkaError } from '../../protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import { COMPRESSION_IGNORED, COMPRESSION_TYPE } from '../metadata/ignored-compression.ts';
import type { MetadataImage } from '../metadata/image.ts';
import type { Draft } from './draft.ts';

const TOPICS_LOGGED_MAX = 20;

export class FeatureLevels {
  readonly #voterIds: () => readonly number[];
  /** The highest protocol version that each node has reported to this controller. */
  readonly #versions = new Map<number, number>();

  constructor(voterIds: () => readonly number[]) {
    this.#voterIds = voterIds;
  }

  /**
   * Records the protocol version that a broker supports.
   * @throws KafkaError UNSUPPORTED_VERSION if it is below the feature level
   */
  recordVersion(image: MetadataImage, brokerId: number, version: number): void {
    const { featureLevel: level } = image;
    if (version < level) {
      const message =
        `broker ${brokerId} supports protocol version ${version} at most, but the cluster is at feature level ${level}; ` +
        'upgrade it, or raise catalogueVersion in its config';
      throw new KafkaError('UNSUPPORTED_VERSION', message);
    }
    this.#versions.set(brokerId, version);
  }

  /** Raises the feature level to the highest version that all nodes support, except one that is leaving. */
  raise(draft: Draft, leavingId?: number): void {
    const { featureLevel: before } = draft.image;
    // Fast path: this runs on every heartbeat, and usually no node supports a newer version.
    if (Math.max(...this.#versions.values()) <= before) return;
    const staying = this.#nodes(draft.image).filter((id) => id !== leavingId);
    const level = Math.min(...staying.map((id) => this.#versions.get(id) ?? before));
    if (level <= before) return;
    draft.push({ type: 'CatalogueLevel', level });
    draft.note({ featureLevel: level, before }, 'Raised the feature level: every node supports it');
    if (before < FEATURE_LEVEL.topicCompression && level >= FEATURE_LEVEL.topicCompression)
      keepCompressionIgnored(draft);
  }

  /**
   * Returns the nodes that must be upgraded before the feature level can rise. The list is empty if no node
   * supports a newer protocol version.
   */
  heldBackBy(image: MetadataImage): number[] {
    const { featureLevel } = image;
    const isAhead = (id: number) => (this.#versions.get(id) ?? featureLevel) > featureLevel;
    const nodes = this.#nodes(image);
    return nodes.some(isAhead) ? nodes.filter((id) => !isAhead(id)) : [];
  }

  /**
   * Returns the ids of all nodes that must support a new feature level. These are the registered brokers and
   * the Raft voters, which may not have registered as brokers.
   */
  #nodes(image: MetadataImage): number[] {
    return [...new Set([...image.brokers.keys(), ...this.#voterIds()])].sort((a, b) => a - b);
  }
}

/** The marks are in the entry that raises the level, so no leader converts a batch in between. */
function keepCompressionIgnored(draft: Draft): void {
  const topics = draft.image.sortedTopics().filter(({ config }) => config.compression !== undefined);
  if (topics.length === 0) return;
  draft.pushAll(
    topics.map(({ id }) => ({ type: 'Config', topicId: id, name: COMPRESSION_IGNORED, value: 'true' })),
  );
  draft.note(
    { count: topics.length, topics: topics.slice(0, TOPICS_LOGGED_MAX).map(({ name }) => name) },
    `The ${COMPRESSION_TYPE} of these topics has no effect until it is set again; first check that their consumers have the codec`,
    'warn',
  );
}
