/**
 * The catalogue level of the cluster: the version of the catalogue that every node can read, and that may
 * therefore be written. It rises once the last node is upgraded, and never goes back (compare KIP-584). The
 * version that each node can read is soft state: brokers tell it with their registration and with each
 * heartbeat.
 */

import type { MetadataImage } from '../metadata/image.ts';
import { KafkaError } from '../protocol/errors.ts';
import type { Draft } from './draft.ts';

export class FeatureLevels {
  readonly #voterIds: () => readonly number[];
  /** The version that each node can read, as it told this controller. */
  readonly #versions = new Map<number, number>();

  constructor(voterIds: () => readonly number[]) {
    this.#voterIds = voterIds;
  }

  /** Notes the version that a broker can read. @throws KafkaError UNSUPPORTED_VERSION if it is too old */
  hear(image: MetadataImage, brokerId: number, version: number): void {
    const { catalogueLevel: level } = image;
    if (version < level) {
      const message =
        `broker ${brokerId} reads version ${version} of the catalogue at most, and this cluster has reached level ${level}; ` +
        'upgrade it, or raise catalogueVersion in its config';
      throw new KafkaError('UNSUPPORTED_VERSION', message);
    }
    this.#versions.set(brokerId, version);
  }

  /** Raises the level to the version that all nodes can read by now. */
  raise(draft: Draft): void {
    const { catalogueLevel: before } = draft.image;
    // This check is quick, because every heartbeat gets here and nearly always no node reads a newer version.
    if (Math.max(...this.#versions.values()) <= before) return;
    const level = Math.min(...this.#nodes(draft.image).map((id) => this.#versions.get(id) ?? before));
    if (level <= before) return;
    draft.push({ type: 'CatalogueLevel', level });
    draft.note({ level, before }, 'Raised the catalogue level: every node can read it');
  }

  /** The nodes that the next level waits for. There are none while no node reads a newer version. */
  heldBackBy(image: MetadataImage): number[] {
    const { catalogueLevel } = image;
    const isAhead = (id: number) => (this.#versions.get(id) ?? catalogueLevel) > catalogueLevel;
    const nodes = this.#nodes(image);
    return nodes.some(isAhead) ? nodes.filter((id) => !isAhead(id)) : [];
  }

  /** The ids of all brokers and voters, since a voter may not be registered as a broker (yet). */
  #nodes(image: MetadataImage): number[] {
    return [...new Set([...image.brokers.keys(), ...this.#voterIds()])].sort((a, b) => a - b);
  }
}
