/** Opens files that will be synced, and closes files that were abandoned. */
import { fdatasync, fsync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { promisify } from 'node:util';

/** Like `open`, but also works under Yarn's Plug'n'Play, whose own class of handles cannot sync. */
export const openFile: typeof open = (...args) =>
  process.versions.pnp === undefined ? open(...args) : open(...args).then(withSyncs);

const abandoned = new FinalizationRegistry((handle: FileHandle) => void handle.close().catch(() => {}));

/**
 * Closes a file if its owner is garbage-collected first, as when a node of a test cluster is killed. Node.js ends the
 * whole process if it collects an open handle itself (DEP0137).
 */
export function closeWithOwner(owner: object, handle: FileHandle): void {
  abandoned.register(owner, handle);
}

function withSyncs(handle: FileHandle): FileHandle {
  const close = handle.close.bind(handle);
  const running = new Set<Promise<void>>();
  const byDescriptor = (sync: (fd: number) => Promise<void>) => () => {
    const done = sync(handle.fd).finally(() => running.delete(done));
    running.add(done);
    return done;
  };
  return Object.assign(handle, {
    sync: byDescriptor(promisify(fsync)),
    datasync: byDescriptor(promisify(fdatasync)),
    /** Waits as Node.js does, because another file could get the descriptor before a queued sync runs. */
    async close() {
      while (running.size > 0) await Promise.allSettled(running);
      await close();
    },
  });
}
