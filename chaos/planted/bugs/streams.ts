import type { PlantedBug } from '../planted-bug.ts';

const WRONG_RESULTS = { scenario: 'streamInstances', seedsMax: 40, trips: 'differ from the batch' } as const;

const WRONG_VIEWS = { scenario: 'views', seedsMax: 20, trips: 'differ from the query' } as const;

const EARLY_WATERMARK = { ...WRONG_RESULTS, scenario: 'eventTime', seedsMax: 12 } as const;
const EARLY_RELEASE = { ...EARLY_WATERMARK, scenario: 'eventOrder' } as const;
const EARLY_PROMISE = { ...EARLY_WATERMARK, scenario: 'commitTimes' } as const;

const AFTER_OUTAGE = { ...EARLY_WATERMARK, scenario: 'streamOutages' } as const;

const TORN_VIEW = {
  scenario: 'transfers',
  seedsMax: 8,
  trips: 'a state that the database never had',
} as const;

/** Bugs that break exactly-once stream processing, and one for each place that holds back a watermark. */
export const STREAM_BUGS: readonly PlantedBug[] = [
  {
    name: 'streams: changelog written outside the transaction',
    row: 'state and input offsets must commit atomically (KIP-129)',
    file: 'src/streams/runtime/writer.ts',
    replace: 'this.#producer.write(record, timestamp, delivery);',
    by: `const Producer = Object.getPrototypeOf(TransactionalProducer);
    this.plain ??= new Producer(this.#context.cluster, { lingerMs: 0 });
    if (delivery === this.#output) this.#producer.write(record, timestamp, delivery);
    else this.plain.accept(record, timestamp, delivery, 0);`,
    ...WRONG_RESULTS,
  },
  {
    name: 'streams: zombie commits',
    row: 'a removed member must be fenced (KIP-447)',
    file: 'src/streams/runtime/writer.ts',
    // The successor's InitProducerId, the member epoch and the next heartbeat each stop a zombie. The bug evades the
    // first two, and delays the third.
    replace: 'this.#producer = this.#producerOf(member.id);',
    by: `this.#producer = this.#producerOf(member.id + '-unfenced');
    this.#member = { id: member.id, identity: { memberId: '', epoch: -1, instanceId: null } };
    const beat = () => Object.getPrototypeOf(member).heartbeat.call(member);
    member.heartbeat = () =>
      member.target && !member.isConfirmed ? context.cluster.runtime.timers.set(1000, beat) : beat();`,
    ...WRONG_RESULTS,
  },
  {
    name: 'streams: state kept after an abort',
    row: 'a store must not keep uncommitted writes (KIP-892)',
    file: 'src/streams/runtime/session.ts',
    replace: 'active?.task.close();',
    by: 'active?.task.committed(); active?.task.close();',
    ...WRONG_RESULTS,
  },
  {
    name: 'views: a refresh skips the rows that a filter now excludes',
    row: 'a narrower filter must delete the rows that it has let through before',
    file: 'src/streams/topology/refresh.ts',
    replace: 'handler(id, row?.[1] ?? null,',
    by: 'if (row) handler(id, row?.[1] ?? null,',
    ...WRONG_VIEWS,
  },
  {
    name: 'state files: the offset is saved without its rows',
    row: 'a store and its changelog offset must be written atomically (KIP-1035)',
    file: 'src/streams/runtime/buffered-store.ts',
    replace: 'this.#checkpoint = { ...checkpoint };',
    by: 'this.#checkpoint = { ...checkpoint }; this.#tables.write(this.#name, new Map(), JSON.stringify(checkpoint));',
    ...WRONG_VIEWS,
  },
  {
    name: 'state files: the code is committed before its scans have ended',
    row: 'an interrupted refresh must start again',
    file: 'src/streams/runtime/view-upkeep.ts',
    replace: 'this.#scans === 0 && ',
    by: '',
    scenario: 'scripted',
    seedsMax: 1,
    trips: 'to deeply equal',
    test: {
      file: 'test/streams/runtime/restarts.test.ts',
      title: 'an evaluation that a failure has interrupted',
    },
  },
  {
    name: 'views: rows from before a reset count as current',
    row: 'a reset leaves output topics as they are, so the application must delete its old rows',
    file: 'src/streams/operators/view-output.ts',
    replace: 'writer === owner && generation === this.#generation',
    by: 'writer === owner',
    ...WRONG_VIEWS,
  },
  {
    name: 'views: withheld rows are never written',
    row: 'an output that has ignored changes during a rebuild must write its whole table afterward',
    file: 'src/streams/operators/view-output.ts',
    replace: 'yield* rows;',
    by: '',
    scenario: 'scripted',
    seedsMax: 1,
    trips: 'to be 400',
    test: { file: 'test/app/view-changes.test.ts', title: 'a rebuild that is interrupted' },
  },
  {
    name: 'outages: a watermark ignores a new partition',
    row: 'a partition holds the time back from its creation, even before it has a task',
    file: 'src/streams/runtime/added-partitions.ts',
    replace: 'if (name === null ||',
    by: 'if (name !== null ||',
    ...AFTER_OUTAGE,
  },
  {
    name: 'outages: a table trusts its offset after its tombstones have expired',
    row: 'a reader that is down for longer than delete.retention.ms misses deletions',
    file: 'src/streams/runtime/missed-deletions.ts',
    replace: '!watch.hasExpired(nowMs)',
    by: 'true',
    ...AFTER_OUTAGE,
  },
  {
    name: 'outages: a stream does not wait for the table that it feeds',
    row: 'a join must find the same rows in a backlog as live',
    file: 'src/streams/topology/time-plan.ts',
    replace: '&& !isInOrder(node)',
    by: '&& false',
    ...AFTER_OUTAGE,
  },
  {
    name: 'watermarks: the fastest upstream task sets the time',
    row: 'a repartition topic has the lowest watermark of its writers',
    file: 'src/streams/topology/clocks.ts',
    replace: 'UNKNOWN : lowestTime(upstream);',
    by: 'UNKNOWN : Math.max(...upstream.map(({ time }) => time));',
    ...EARLY_WATERMARK,
  },
  {
    name: 'watermarks: an upstream task that has sent nothing is ignored',
    row: 'a task that has yet to start holds back the watermark',
    file: 'src/streams/topology/clocks.ts',
    replace: 'this.#upstream.push({ time: UNKNOWN, held: NEVER });',
    by: 'this.#upstream.push({ time, held: NEVER });',
    ...EARLY_WATERMARK,
  },
  {
    name: 'progress: a promise applies before its records are read',
    row: 'the watermark of a writer covers only the offsets that it names',
    file: 'src/streams/topology/writer-clock.ts',
    replace: 'if (end <= position) this.#raise(task, time);',
    by: 'if (end <= Infinity) this.#raise(task, time);',
    ...EARLY_PROMISE,
  },
  {
    name: 'progress: a source keeps commit times that are out of order',
    row: 'the time of a transaction follows the commit order',
    file: 'src/connectors/sources/progress.ts',
    replace: 'Math.max(commitMicros, this.#micros + 1)',
    by: 'commitMicros',
    ...EARLY_PROMISE,
  },
  {
    name: 'progress: a watermark passes a running snapshot',
    row: 'a join must wait for the end of a snapshot',
    file: 'src/streams/topology/progress-table.ts',
    replace: 'if (!promise) continue;',
    by: 'if (!promise || promise.isInSnapshot) continue;',
    ...EARLY_PROMISE,
  },
  {
    name: 'watermarks: the faster input sets the time',
    row: 'a join or merge has the lowest time of its inputs',
    file: 'src/streams/operators/event-clock.ts',
    replace: 'const inputTime = lowestTime(this.#inputs);',
    by: 'const inputTime = Math.max(...time.inputs.map(lowestTime));',
    ...EARLY_WATERMARK,
  },
  {
    name: 'watermarks: open windows hold nothing back',
    row: 'the result of a window is older than the watermark that closes it',
    file: 'src/streams/operators/windows.ts',
    replace: 'rows.oldest === undefined ? NEVER : holdsEnd ? lastMsOf(rows.oldest) : rows.oldest.start',
    by: 'NEVER',
    ...EARLY_WATERMARK,
  },
  {
    name: 'watermarks: unmatched records hold nothing back',
    row: 'a left join emits an unmatched record one window after its time',
    file: 'src/streams/operators/stream-join.ts',
    replace: 'held: () => Math.min(oldestOf(left), oldestOf(right)),',
    by: '',
    ...EARLY_WATERMARK,
  },
  {
    name: 'watermarks: a processor holds nothing back',
    row: 'due timers and records wait while the next operator is busy',
    file: 'src/streams/operators/processor.ts',
    replace: "Math.min(firstOf('event'), firstOf('wall'), buffer.held())",
    by: 'NEVER',
    ...EARLY_WATERMARK,
  },
  {
    name: 'watermarks: ordered holds nothing back',
    row: 'due records wait in the buffer while the next operator is busy',
    file: 'src/streams/operators/ordered.ts',
    replace: 'held: oldest,',
    by: '',
    ...EARLY_RELEASE,
  },
  {
    name: 'watermarks: a join with an ordered table holds nothing back',
    row: 'due records wait in the join while the next operator is busy',
    file: 'src/streams/operators/lookup-join.ts',
    replace: 'held: () => waiting.held(),',
    by: '',
    ...EARLY_RELEASE,
  },
  {
    name: 'watermarks: a record does not wait for an ordered table',
    row: 'the changes of an ordered table arrive only after the watermark',
    file: 'src/streams/operators/lookup-join.ts',
    replace: 'if (key === null || timestamp < clock.watermark)',
    by: 'if (timestamp < Infinity)',
    ...EARLY_RELEASE,
  },
  {
    name: 'watermarks: mapAsync holds nothing back',
    row: 'a watermark must not overtake a running call',
    file: 'src/streams/operators/buffers.ts',
    replace: 'const { output } = context.time;\n    // Each call',
    by: 'const output = { time: NEVER, held: NEVER };\n    // Each call',
    ...EARLY_WATERMARK,
  },
  {
    name: 'watermarks: coalesce holds nothing back',
    row: 'a watermark must not overtake a record that waits for the commit',
    file: 'src/streams/operators/buffers.ts',
    replace: 'const { output } = context.time;\n  const held',
    by: 'const output = { time: NEVER, held: NEVER };\n  const held',
    ...EARLY_WATERMARK,
  },
  {
    name: 'watermarks: a quiet partition is idle at once',
    row: 'a partition holds back the watermark for the idle timeout',
    file: 'src/streams/runtime/idle-inputs.ts',
    replace: 'const { cluster, settings } = this.#context;\n    const wallMs',
    by: 'const { cluster, settings } = Object.assign(this.#context, { settings: { ...this.#context.settings, idleTimeoutMs: 0 } });\n    const wallMs',
    ...EARLY_WATERMARK,
  },
  {
    name: 'watermarks: a record does not wait for its table',
    row: 'a table join needs all changes that were written before the record',
    file: 'src/streams/runtime/active-task.ts',
    replace: 'if (timestamp < 0 || covers(timestamp)) continue;',
    by: 'if (timestamp < Infinity) continue;',
    ...EARLY_WATERMARK,
  },
  {
    name: 'watermarks: row versions expire with the table',
    row: 'an as-of join keeps the versions that its stream still needs',
    file: 'src/streams/operators/lookup-join.ts',
    replace: 'lowestTime(time.inputs[0]) - graceMs',
    by: 'lowestTime(time.inputs[1]) - graceMs',
    ...EARLY_WATERMARK,
  },
  {
    name: 'consistent: the fastest input sets the time',
    row: 'a task has passed a transaction only when all of its inputs have',
    file: 'src/streams/topology/consistent-task.ts',
    replace: 'Math.min(next.time, this.#goal)',
    by: 'Math.min(Math.max(...this.#channels.map(({ time }) => time)), this.#goal)',
    ...TORN_VIEW,
  },
  {
    name: 'consistent: a gate is open between cuts',
    row: 'an output must not show a table in the middle of a transaction or snapshot',
    file: 'src/streams/operators/gate.ts',
    replace: 'keys.length > 0 && context.host.isAtCut?.()',
    by: 'keys.length > 0',
    ...TORN_VIEW,
  },
];
