import { execFileSync } from 'node:child_process';
import { closeSync, ftruncateSync, mkdirSync, openSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';

const CHUNK = Buffer.alloc(64 * 1024);

/** A small volume for the data of one node, which can be filled. Only root can mount one. */
export class Volume {
  readonly #dir: string;

  private constructor(dir: string) {
    this.#dir = dir;
  }

  /** Mounts a tmpfs. Returns undefined if that is not possible. */
  static mount(dir: string, sizeMiB: number): Volume | undefined {
    if (process.getuid?.() !== 0) return undefined;
    mkdirSync(dir, { recursive: true });
    try {
      execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${sizeMiB}m`, 'odradek-chaos', dir], {
        stdio: 'ignore',
      });
    } catch {
      return undefined;
    }
    return new Volume(dir);
  }

  /** Fills the volume except for `spareMiB`, and returns the number of MiB written. */
  fill(spareMiB = 0): number {
    const file = openSync(this.#filler, 'a');
    let bytes = 0;
    try {
      for (;;) bytes += writeSync(file, CHUNK);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
      bytes = Math.max(0, bytes - spareMiB * 2 ** 20);
      ftruncateSync(file, bytes);
    } finally {
      closeSync(file);
    }
    return Math.round(bytes / 1024 / 1024);
  }

  release(): void {
    rmSync(this.#filler, { force: true });
  }

  /** Unmounts lazily, so that open files do not make it fail. */
  unmount(): void {
    execFileSync('umount', ['--lazy', this.#dir], { stdio: 'ignore' });
  }

  get #filler(): string {
    return join(this.#dir, 'filler');
  }
}
