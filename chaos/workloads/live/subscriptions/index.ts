/**
 * The subscription workloads. Writers and readers use the public client, and `checker/subscriptions/` compares what
 * the readers received with the final logs.
 */

import { checkSubscriptionHistory, readersBehind } from '../../../checker/subscriptions/checker.ts';
import { matches, type SubscriptionHistory } from '../../../checker/subscriptions/history.ts';
import { InvariantViolation } from '../../../invariants/violation.ts';
import { ActionLoop } from '../../action-loop.ts';
import { persist, tolerate } from '../../queues/queue-run.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../../workload.ts';
import { Stuck } from '../../workload.ts';
import { readFinalLogs } from './final-logs.ts';
import { ReaderMachine, SCOPED_KEYS, SCOPED_USER } from './reader-machine.ts';
import { EVENTS, PARTITIONS, STATE, SubscriptionRun } from './subscription-run.ts';
import { Writers } from './writers.ts';

const MACHINES = 4;
/** The mean interval at which a reader is replaced, frozen or killed. */
const DISTURB_MS = 700;
const NEW_PARTITION_MS_MAX = 8000;
const CHECK_MS = 100;
/** Allows for a request timeout and several reconnect backoffs. */
const CATCH_UP_MS_MAX = 55_000;

export const SUBSCRIPTION_WORKLOADS: readonly WorkloadKind[] = [
  { name: 'subscribers', pausesMs: [], start: (context) => new Subscribers(context, 60) },
  // Large records exhaust the fixed credit of `client.subscribe`, and fill the sockets of frozen readers.
  { name: 'bulkSubscribers', pausesMs: [], start: (context) => new Subscribers(context, 60_000) },
];

class Subscribers implements Workload {
  readonly killable: ReaderMachine[] = [];
  readonly #run: SubscriptionRun;
  #writers: Writers | undefined;
  #disturbances: ActionLoop | undefined;
  #isPreparing = true;

  constructor(context: WorkloadContext, valueBytesMax: number) {
    this.#run = new SubscriptionRun(context);
    this.#run.watch(this.#start(valueBytesMax));
  }

  stop(): void {
    this.#run.isDraining = true;
    this.#writers?.stop();
    this.#disturbances?.stop();
  }

  waitingFor(): string[] {
    return [
      ...(this.#isPreparing ? ['the subscribers wait for their topics and partitions'] : []),
      ...(this.#writers?.waitingFor() ?? []),
      ...[...this.#run.context.image().openTransactions.keys()].map((id) => `transaction ${id} is open`),
    ];
  }

  /** Nothing is written any more, so no later record can wake a reader that has missed the last one. */
  async finalCheck(): Promise<void> {
    const run = this.#run;
    const { context, owner, sends, resent, readings, lastReadings, tables, tableWrites } = run;
    const deadlineMs = run.nowMs + CATCH_UP_MS_MAX;
    const logs = await readFinalLogs(context, EVENTS);
    const tableLogs = await readFinalLogs(context, STATE);
    const history = { logs, sends, resent, readings, lastReadings, tableLogs, tableWrites, tables };
    for (; ; await owner.sleep(10 * CHECK_MS)) {
      for (const machine of this.killable) machine.report();
      const [unexpected] = context.recorder.unexpected;
      if (unexpected) throw unexpected;
      const [anomaly] = checkSubscriptionHistory(history);
      if (anomaly) throw new InvariantViolation(anomaly.rule, anomaly.message);
      const behind = readersBehind(history);
      if (behind.length === 0) break;
      if (run.nowMs > deadlineMs) throw new Stuck(`reader stalled: ${behind.join('\n  ')}`);
    }
    if (hidesAbortedRecord(history)) run.note('aborted record hidden from a subscriber');
  }

  async #start(valueBytesMax: number): Promise<void> {
    const run = this.#run;
    const { context, owner } = run;
    const { cluster, random, image } = context;
    const admin = owner.client().admin();
    const hasLogins = owner.login() !== undefined;
    const topics = {
      [EVENTS]: { ...context.topicConfigs, 'segment.bytes': 64 * valueBytesMax },
      [STATE]: { 'segment.bytes': 1024, 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': 0.2 },
    };
    for (const [name, own] of Object.entries(topics)) {
      const configs = { ...own, 'key.index.enable': `${random.chance(0.6)}` };
      await persist(
        owner,
        async () =>
          image().topicByName(name) ??
          admin.createTopic({ name, configs, partitions: PARTITIONS, replicationFactor: 3 }),
      );
    }
    if (hasLogins) {
      const { username, password } = SCOPED_USER;
      const rule = {
        permission: 'allow',
        principal: 'User:*',
        operation: 'read',
        resource: 'topic',
        name: '*',
      } as const;
      await persist(owner, () => admin.setPassword(username, password));
      await persist(owner, () => admin.createAcls(SCOPED_KEYS.map((keys) => ({ ...rule, keys }))));
    }
    // A node that does not know the topics or the user yet would rightly reject the readers.
    const { index } = image();
    while (cluster.nodes.some(({ node }) => node && node.store.image.index < index))
      await owner.sleep(CHECK_MS);

    for (let id = 1; id <= MACHINES; id++)
      this.killable.push(new ReaderMachine(run, `page${id}`, hasLogins && id === 1));
    this.#writers = new Writers(run, valueBytesMax);
    this.#disturbances = new ActionLoop({ ...context, pauseMs: DISTURB_MS }, owner, async () =>
      random.pick(this.killable).disturb(),
    );
    if (run.isDraining) this.stop();

    await owner.sleep(random.between(0, NEW_PARTITION_MS_MAX));
    for (; image().topicByName(EVENTS)?.partitions.length === PARTITIONS; await owner.sleep(CHECK_MS))
      await admin.createPartitions(EVENTS, PARTITIONS + 1).catch(tolerate);
    this.#isPreparing = false;
  }
}

function hidesAbortedRecord({ logs, readings }: SubscriptionHistory): boolean {
  return readings.some(
    ({ partition, filter, isReadCommitted, records: [first], position = 0 }) =>
      isReadCommitted &&
      first &&
      logs[partition]?.records.some(
        ({ isAborted, key, offset }) =>
          isAborted && matches(filter, key) && offset > first.offset && offset < position,
      ),
  );
}
