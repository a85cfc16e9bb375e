import type { ObjectStore } from '../core/storage/object-store/object-store.ts';

/**
 * Binds a store to one `VirtualProcess`. `enter` defers requests and responses while the node is paused, and
 * drops them once it has exited.
 */
export function processObjectStore(store: ObjectStore, enter: (fn: () => void) => void): ObjectStore {
  const running = () => new Promise<void>(enter);
  const run = <Result>(request: () => Promise<Result>): Promise<Result> =>
    running().then(request).finally(running);
  async function* iterate<Item>(items: AsyncIterable<Item>): AsyncGenerator<Item> {
    try {
      for await (const item of items) {
        await running();
        yield item;
        await running();
      }
    } finally {
      await running();
    }
  }
  return {
    location: store.location,
    put: (name, body, options) =>
      run(() => store.put(name, body instanceof Uint8Array ? body : iterate(body), options)),
    get: (name, options) => run(() => store.get(name, options)),
    list: (prefix, options) => iterate(store.list(prefix, options)),
    delete: (name, options) => run(() => store.delete(name, options)),
    abortUploads: (prefix, beforeMs, options) => run(() => store.abortUploads(prefix, beforeMs, options)),
    close: () => store.close(),
  };
}
