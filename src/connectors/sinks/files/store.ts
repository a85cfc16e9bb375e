/**
 * Writes records as files to an object store. Records are buffered in a scratch file, which is uploaded
 * atomically and only if no other process has written the same records (see `partition-files.ts`).
 */

import type { Logger } from '../../../core/platform/ports.ts';
import type { CopiedTopic, SinkPartition, SinkRecord, Store, Written } from '../store.ts';
import { directoryOf, parquetLibrary } from './directory.ts';
import { checkExclusiveCreate, PROBE } from './exclusive-create.ts';
import type { Directory } from './format.ts';
import { pathIn, topicDirectory } from './names.ts';
import { PartitionFiles } from './partition-files.ts';
import type { FileSinkSettings } from './settings.ts';
import { AccessDenied, type WriteOnceStore } from './write-once-store.ts';

export class FileStore implements Store {
  readonly forwardsJson: boolean;
  readonly #objectStore: WriteOnceStore;
  readonly #settings: FileSinkSettings;
  readonly #logger: Logger;
  readonly #files = new Map<string, PartitionFiles>();
  readonly #directories = new Map<string, Promise<Directory>>();
  readonly #checkedTopics = new Set<string>();

  constructor(objectStore: WriteOnceStore, settings: FileSinkSettings, logger: Logger) {
    this.forwardsJson = settings.format === 'json';
    this.#objectStore = objectStore;
    this.#settings = settings;
    this.#logger = logger;
  }

  /** @throws SinkError if a package is missing, or the store cannot deliver exactly once */
  static async open(
    objectStore: WriteOnceStore,
    settings: FileSinkSettings,
    logger: Logger,
  ): Promise<FileStore> {
    if (settings.format === 'parquet') await parquetLibrary();
    await checkExclusiveCreate(objectStore, settings.folder, logger);
    return new FileStore(objectStore, settings, logger);
  }

  async checkAvailable(): Promise<void> {
    await this.#objectStore.metadata(pathIn(this.#settings.folder, PROBE)).catch((error: unknown) => {
      // An access policy may cover only the directories of the topics.
      if (!(error instanceof AccessDenied)) throw error;
    });
  }

  /** Only warns, because a lifecycle rule or a loader that removes its input leaves the same empty directory. */
  async reconcile({ topic, hasProgress }: CopiedTopic): Promise<never[]> {
    const { group, folder, from } = this.#settings;
    const directory = topicDirectory(folder, topic);
    if (
      hasProgress &&
      from !== 'latest' &&
      !this.#checkedTopics.has(topic) &&
      (await this.#isEmpty(directory))
    )
      this.#logger.warn(
        { group, topic, directory },
        'The directory has no files, although the group has already read records. The sink writes only later ones. To copy all again, give it a new group, or a new name in a declaration',
      );
    this.#checkedTopics.add(topic);
    return [];
  }

  async position(partition: SinkPartition): Promise<number | undefined> {
    return (await this.#filesOf(partition)).position();
  }

  async write(partition: SinkPartition, records: readonly SinkRecord[]): Promise<Written> {
    return (await this.#filesOf(partition)).write(records);
  }

  async finish(partition: SinkPartition): Promise<Written> {
    return (await this.#filesOf(partition)).finish();
  }

  async drop(partition: SinkPartition): Promise<void> {
    const files = this.#files.get(keyOf(partition));
    this.#files.delete(keyOf(partition));
    await files?.drop();
  }

  async close(): Promise<void> {
    await Promise.all(Array.from(this.#files.values(), (files) => files.drop()));
    await this.#objectStore.close();
  }

  async #isEmpty(directory: string): Promise<boolean> {
    try {
      for await (const _ of this.#objectStore.list(directory)) return false;
      return true;
    } catch (error) {
      // Writing does not require the permission to list.
      if (error instanceof AccessDenied) return false;
      throw error;
    }
  }

  async #filesOf(partition: SinkPartition): Promise<PartitionFiles> {
    const directory = await this.#directoryOf(partition.topic);
    const key = keyOf(partition);
    // Create the partition's file writer if it is missing. It is normally created by `position` when the
    // partition is assigned, but `drop` removes it, and the sink may then write to the partition again.
    const files =
      this.#files.get(key) ?? new PartitionFiles(partition, this.#objectStore, directory, this.#settings);
    this.#files.set(key, files);
    return files;
  }

  #directoryOf(topic: string): Promise<Directory> {
    let directory = this.#directories.get(topic);
    if (!directory) {
      directory = directoryOf(this.#objectStore, topic, this.#settings, this.#logger);
      this.#directories.set(topic, directory);
      directory.catch(() => this.#directories.delete(topic));
    }
    return directory;
  }
}

const keyOf = ({ topicId, partition }: SinkPartition): string => `${topicId}/${partition}`;
