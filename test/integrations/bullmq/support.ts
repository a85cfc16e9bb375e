/** Creates BullMQ's objects on a cluster in this process, and closes them after the test. */
import {
  FlowProducer,
  type Processor,
  Queue,
  QueueEvents,
  type QueueOptions,
  Worker,
  type WorkerOptions,
} from 'bullmq';
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest';
import type { OdradekOptions } from '../../../src/client/node.ts';
import { odradekBackend } from '../../../src/integrations/bullmq/index.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';

export const HOUR_MS = 3_600_000;
export const OPTIONS = { connection: {} };

/** Any `error` event of these objects fails the test. */
export function bullMqOn(client: () => OdradekOptions, settings = {}) {
  const backend = () => odradekBackend(client(), settings);
  const own = <T extends { close(): Promise<void> }>(object: T): T => {
    const errors: Error[] = [];
    (object as unknown as Queue).on('error', (error) => errors.push(error));
    onTestFinished(async () => {
      await object.close();
      expect(errors).toEqual([]);
    });
    return object;
  };
  return {
    queue: (name: string, options: Partial<QueueOptions> = {}) =>
      own(new Queue(name, { ...OPTIONS, ...options }, backend())),
    flows: (options = OPTIONS) => own(new FlowProducer(options, backend())),
    worker: (name: string, run: Processor | string, options: Partial<WorkerOptions> = {}) =>
      own(new Worker(name, run, { ...OPTIONS, ...options }, backend())),
    /** It starts at the queue's first event. */
    events: (name: string) => own(new QueueEvents(name, { ...OPTIONS, lastEventId: '0-0' }, backend())),
  };
}

/** Starts one cluster for the tests of a file, each of which has its own queues. */
export function useCluster(options: () => Partial<OdradekOptions> = () => ({})) {
  let cluster: TestCluster;
  beforeAll(async () => {
    cluster = await startCluster({ nodes: 1 });
  });
  afterAll(() => cluster.stop());
  return { cluster: () => cluster, ...bullMqOn(() => ({ bootstrap: cluster.bootstrap, ...options() })) };
}

/** Returns a promise and the function that resolves it. */
export function gate() {
  let open = () => {};
  const opened = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { open, opened };
}
