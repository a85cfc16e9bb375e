/**
 * A data directory stores the addresses of its cluster: in the voter set, and in the brokers' registrations. If it is
 * started with `voters` that name none of them, either the whole cluster has moved or the directory is a copy, and the
 * node cannot tell which. At the stored addresses the original cluster may still be running, with the same cluster id,
 * directory ids and secret. So a relocated node neither dials those addresses nor gives them to clients.
 */

import type { BrokerImage, MetadataImage } from '../../cluster/metadata/image.ts';
import type { Endpoint, Voter } from '../../cluster/raft/types.ts';
import type { Logger } from '../../platform/ports.ts';
import { addressText } from '../../platform/text/address.ts';
import { addressOf } from './voter-addresses.ts';

/** The cluster's addresses as persisted in `node.json`. */
export interface ClusterLocation {
  /** The addresses in the `voters` config when the node last started. */
  readonly configured: readonly string[];
  /**
   * The cluster's most recent move to new addresses. It is kept across restarts, because the metadata log
   * still holds the old addresses.
   */
  readonly relocation?: Relocation;
}

interface Relocation {
  /**
   * The last index of the metadata log when the cluster moved. Broker registrations up to this index have the
   * old addresses.
   */
  readonly index: number;
  /** The addresses that the voters had before the cluster moved. */
  readonly formerVoters: readonly string[];
}

/** The metadata log as it was found on disk. */
export interface StoredLog {
  readonly voters: readonly Voter[];
  readonly lastIndex: number;
}

const textOf = ({ host, port }: Endpoint): string => addressText(host, port);

/**
 * Compares the configured `voters` with the stored addresses to detect that the cluster has moved. Returns
 * the location to persist, or `before` itself if `voters` is unchanged.
 */
export function locate(
  before: ClusterLocation | undefined,
  voters: readonly Endpoint[],
  log: StoredLog | undefined,
): ClusterLocation {
  const configured = voters.map(textOf).sort();
  // If the `voters` config is the same as at the last start, the cluster has not been relocated. The config
  // may still differ from the addresses in the metadata log, because it uses host aliases or the voters moved
  // one by one.
  if (before && `${before.configured}` === `${configured}`) return before;
  const stored = log?.voters.flatMap(({ endpoint }) => (endpoint ? [textOf(endpoint)] : [])) ?? [];
  // At feature level 2, voter sets have no addresses, so fall back to the previously configured ones.
  const known = stored.length > 0 ? stored : (before?.configured ?? []);
  const former = before?.relocation?.formerVoters ?? [];
  const isSameLocation = known.length === 0 || known.some((address) => configured.includes(address));
  if (!log || isSameLocation) return { ...before, configured };
  const formerVoters = [...new Set([...former, ...known])].filter((address) => !configured.includes(address));
  return { configured, relocation: { index: log.lastIndex, formerVoters } };
}

export interface StoredAddressesOptions {
  readonly nodeId: number;
  readonly incarnationId: string;
  readonly logger: Logger;
  image(): MetadataImage;
}

/** Decides which of the addresses in the metadata log this node may use. */
export class StoredAddresses {
  readonly #options: StoredAddressesOptions;
  #relocation: Relocation | undefined;
  #filtered: { readonly from: MetadataImage; readonly to: MetadataImage } | undefined;

  constructor(options: StoredAddressesOptions) {
    this.#options = options;
  }

  /**
   * Sets the cluster's location, and warns if the cluster has just moved. Call it before the metadata log is
   * applied.
   */
  moveTo(location: ClusterLocation, before: ClusterLocation | undefined): void {
    const { configured, relocation } = location;
    this.#relocation = relocation;
    if (!relocation || relocation === before?.relocation) return;
    this.#options.logger.warn(
      { configured, stored: relocation.formerVoters, configKey: 'voters' },
      'The configured voters share no address with the stored ones: ignoring the stored addresses',
    );
  }

  /** The metadata image, without broker listeners that may date from before the cluster was moved or copied. */
  get image(): MetadataImage {
    const image = this.#options.image();
    if (!this.#relocation) return image;
    if (this.#filtered?.from !== image)
      this.#filtered = { from: image, to: this.#withoutOldListeners(image, this.#relocation) };
    return this.#filtered.to;
  }

  /**
   * Returns whether this node may connect to a stored address. A voter address from before the cluster moved
   * is allowed only if that node is registered at it and unfenced in this cluster.
   */
  mayDial(id: number, endpoint: Endpoint): boolean {
    const address = textOf(endpoint);
    if (!this.#relocation?.formerVoters.includes(address)) return true;
    const { image } = this;
    const registered = addressOf(image, id);
    return image.broker(id)?.fenced === false && registered !== undefined && textOf(registered) === address;
  }

  /**
   * Removes broker listeners that may point to the cluster from which this data directory was copied. Until
   * this process is registered, that applies to every broker. The controller registers it only after all
   * other brokers have sent a heartbeat or been fenced, so from then on the unfenced brokers are known to be
   * in this cluster.
   */
  #withoutOldListeners(image: MetadataImage, { index }: Relocation): MetadataImage {
    const { nodeId, incarnationId } = this.#options;
    const isRegistered = image.broker(nodeId)?.incarnationId === incarnationId;
    const isOld = ({ fenced, epoch }: BrokerImage): boolean => !isRegistered || (fenced && epoch <= index);
    let { brokers } = image;
    for (const broker of image.brokers.values())
      if (isOld(broker)) brokers = brokers.set(broker.id, { ...broker, listeners: [] });
    return brokers === image.brokers ? image : image.with({ brokers });
  }
}
