import type { Disk, DiskFile, DiskSpace, OpenOptions } from '../platform/ports.ts';

/**
 * The disk of one `VirtualProcess`. When the node is killed, in-flight operations complete, as they would in
 * the kernel, but the node never sees their results. All its files are then closed.
 */
export class LifeDisk implements Disk {
  readonly #disk: Disk;
  readonly #enter: (fn: () => void) => void;
  readonly #open = new Set<DiskFile>();
  readonly #underWay = new Set<Promise<unknown>>();
  #isOver = false;

  /** `enter` runs a completion callback, deferring it while the node is paused. */
  constructor(disk: Disk, enter: (fn: () => void) => void) {
    this.#disk = disk;
    this.#enter = enter;
  }

  /** Stops accepting operations. Resolves once in-flight operations have completed and all files are closed. */
  async end(): Promise<void> {
    this.#isOver = true;
    await Promise.allSettled(this.#underWay);
    await Promise.all([...this.#open].map((file) => file.close()));
    this.#open.clear();
  }

  open(path: string, options?: OpenOptions): Promise<DiskFile> {
    return this.#run(async () => {
      const file = await this.#disk.open(path, options);
      this.#open.add(file);
      return this.#wrap(file);
    });
  }

  mkdir(path: string): Promise<void> {
    return this.#run(() => this.#disk.mkdir(path));
  }

  readDir(path: string): Promise<string[]> {
    return this.#run(() => this.#disk.readDir(path));
  }

  exists(path: string): Promise<boolean> {
    return this.#run(() => this.#disk.exists(path));
  }

  rename(from: string, to: string): Promise<void> {
    return this.#run(() => this.#disk.rename(from, to));
  }

  remove(path: string): Promise<void> {
    return this.#run(() => this.#disk.remove(path));
  }

  syncDir(path: string): Promise<void> {
    return this.#run(() => this.#disk.syncDir(path));
  }

  space(path: string): Promise<DiskSpace> {
    return this.#run(() => this.#disk.space(path));
  }

  bootId(): Promise<string> {
    return this.#run(() => this.#disk.bootId());
  }

  #wrap(file: DiskFile): DiskFile {
    return {
      read: (position, length, into) => this.#run(() => file.read(position, length, into)),
      write: (position, parts) => this.#run(() => file.write(position, parts)),
      writeDurably: (position, parts, way) => this.#run(() => file.writeDurably(position, parts, way)),
      sync: () => this.#run(() => file.sync()),
      truncate: (length) => this.#run(() => file.truncate(length)),
      size: () => this.#run(() => file.size()),
      close: () =>
        this.#run(() => {
          this.#open.delete(file);
          return file.close();
        }),
    };
  }

  #run<T>(operation: () => Promise<T>): Promise<T> {
    // The node has been killed, so the promise never settles.
    if (this.#isOver) return new Promise(() => {});
    const done = operation();
    this.#underWay.add(done);
    return new Promise<T>((resolve, reject) => {
      done.then(
        (result) => {
          this.#underWay.delete(done);
          this.#enter(() => resolve(result));
        },
        (error) => {
          this.#underWay.delete(done);
          this.#enter(() => reject(error));
        },
      );
    });
  }
}
