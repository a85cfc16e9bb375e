import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import { RecordCodec } from '../../src/core/cluster/metadata/record-codec.ts';
import type { RecordIn } from '../../src/core/cluster/metadata/section.ts';
import { type RemoteEntry, remoteLogIn } from '../../src/core/cluster/metadata/sections/remote-logs.ts';
import { remoteEntry } from '../../src/core/protocol/messages/alter-remote-log.ts';
import { array, string, struct } from '../../src/core/protocol/schema.ts';
import type { PartitionLog } from '../../src/core/storage/log/partition-log.ts';
import type { Partition } from '../../src/core/storage/replication/partition.ts';
import { nameOf, parseName, prefixOf } from '../../src/core/storage/tiering/object-names.ts';
import type { OdradekNode } from '../../src/node/odradek-node.ts';
import type { ClusterNode, SimCluster } from '../cluster/sim-cluster.ts';
import type { Invariant } from './invariant.ts';
import { InvariantViolation } from './violation.ts';

/** The checks read manifests themselves, because they must see the bucket at one instant. */
const MANIFEST = { Manifest: { id: 1, fields: struct({ id: string(), entries: array(remoteEntry) }) } };
const codec = new RecordCodec<RecordIn<typeof MANIFEST>>(MANIFEST);
const CHECKSUM_BYTES = 4;

/**
 * Checks the object store against the committed metadata:
 * - Every referenced object exists, and the segments of a partition have no gaps or overlaps.
 * - No object is overwritten, and only the current leader's uploads are committed.
 * - A replica deletes only local records that are uploaded, and a leader never reuses an uploaded offset.
 */
export class TierWatch implements Invariant {
  readonly #cluster: SimCluster;
  readonly #image: () => MetadataImage;
  /** The machine that wrote each object, including deleted ones. */
  readonly #writers = new Map<string, string>();
  /** The objects that have ever been referenced. */
  readonly #committed = new Set<string>();
  /** The topics that were ever without tiering, so that their local logs may start anywhere. */
  readonly #untiered = new Set<string>();
  /** Taken from the names of the objects. */
  #clusterId = '';

  constructor(cluster: SimCluster, image: () => MetadataImage) {
    this.#cluster = cluster;
    this.#image = image;
    cluster.objectStore.onApplied.push((operation, name, machine) => {
      const object = parseName(name);
      if (object && operation === 'delete') this.#liveObjects(image(), object.topicId, object.partition);
      if (!object || operation !== 'put') return;
      if (this.#writers.has(name)) throw new InvariantViolation('object name used twice', name);
      this.#writers.set(name, machine);
      this.#clusterId = name.split('/')[1] ?? '';
    });
  }

  /** A recovery commits the survivor's last entries, and leaves no leader to compare their writers with. */
  onRecovered(image: MetadataImage): void {
    for (const { topicId, partition } of image.sortedTopics().flatMap(({ partitions }) => partitions))
      for (const name of this.#liveObjects(image, topicId, partition)) this.#committed.add(name);
  }

  onCommitted(before: MetadataImage, after: MetadataImage): void {
    if (before.remoteLogs === after.remoteLogs && before.topics === after.topics) return;
    for (const { id, config, partitions } of after.sortedTopics()) {
      if (!config.tiering) this.#untiered.add(id);
      for (const { partition, leader } of partitions) {
        if (remoteLogIn(before, id, partition) === remoteLogIn(after, id, partition)) continue;
        for (const name of this.#liveObjects(after, id, partition)) {
          const writer = this.#writers.get(name);
          if (!this.#committed.has(name) && writer !== this.#cluster.nodes[leader - 1]?.machine.name)
            throw new InvariantViolation(
              'upload of a deposed leader committed',
              `${name} of ${writer}; ${leader} leads`,
            );
          this.#committed.add(name);
        }
      }
    }
  }

  onReplicaChanged({ id }: ClusterNode, _: OdradekNode, { led }: Partition, log: PartitionLog): void {
    const { topicId, partition, localLogStartOffset, logEndOffset } = log;
    if (log.failed || this.#untiered.has(topicId)) return;
    const current = this.#image().partition(topicId, partition);
    if (!current) return;
    const { startOffset, endOffset } = remoteLogIn(this.#image(), topicId, partition);
    const where = `${log.name}, node ${id}: local ${localLogStartOffset}..${logEndOffset}, uploaded up to ${endOffset}`;
    if (localLogStartOffset > endOffset)
      throw new InvariantViolation('records deleted before their upload', where);
    if (led && log.logStartOffset > startOffset)
      throw new InvariantViolation('leader hides uploaded records', where);
    if (led?.core.leaderEpoch === current.leaderEpoch && logEndOffset < endOffset)
      throw new InvariantViolation('leader reuses uploaded offsets', where);
  }

  /** Lists the objects that the sweeper still has to delete. */
  waitingFor(): string[] {
    const stored = [...this.#cluster.objectStore.objects.keys()].filter(parseName);
    if (stored.length === 0) return [];
    const image = this.#image();
    const partitions = image.sortedTopics().flatMap((topic) => topic.partitions);
    const live = new Set(
      partitions.flatMap(({ topicId, partition }) => this.#liveObjects(image, topicId, partition)),
    );
    return stored
      .filter((name) => !live.has(name))
      .map((name) => `an orphan waits for the sweeper: ${name}`)
      .slice(0, 3);
  }

  /** Returns the objects that a partition needs, and checks them. */
  #liveObjects(image: MetadataImage, topicId: string, partition: number): string[] {
    const { entries, startOffset, endOffset } = remoteLogIn(image, topicId, partition);
    const prefix = prefixOf(this.#clusterId, topicId, partition);
    const names: string[] = [];
    let offset = startOffset;
    const gap = () => new InvariantViolation('remote segments not contiguous', `${prefix} at ${offset}`);
    const visit = (entry: RemoteEntry): void => {
      if (entry.endOffset <= startOffset) return;
      const name = nameOf(prefix, entry);
      const bytes = this.#cluster.objectStore.objects.get(name)?.bytes;
      if (!bytes) throw new InvariantViolation('live object missing', name);
      if (Math.max(startOffset, entry.baseOffset) !== offset) throw gap();
      names.push(name);
      if (entry.level === 0) offset = entry.endOffset;
      else codec.decode(bytes.subarray(0, -CHECKSUM_BYTES))[0]?.entries.forEach(visit);
    };
    entries.forEach(visit);
    if (offset !== endOffset) throw gap();
    return names;
  }
}
