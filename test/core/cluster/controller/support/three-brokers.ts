import { Harness, type TestBroker } from './harness.ts';

/** Starts three brokers and creates one partition with a replica on each, led by broker 1. */
export async function three(configs: Record<string, string> = {}, config = {}) {
  const h = new Harness(config);
  const [a, b, c] = (await h.startAll(1, 2, 3)) as [TestBroker, TestBroker, TestBroker];
  await h.createPartition([1, 2, 3], configs);
  const lose = (id: number) => {
    h.shell.brokerUnreachable(id);
    h.commit();
  };
  return { h, a, b, c, lose };
}
