/** Random commands and failovers on the pure core of job tracking. A failure names its seed. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Prng } from '../../../chaos/sim/prng.ts';
import { readUtf8 } from '../../../src/core/protocol/bytes/utf8.ts';
import { jobIn, parseOptions, statusRecord } from '../../../src/queues/jobs/job-format.ts';
import { assertTicket } from '../../../src/queues/jobs/ticket-state.ts';
import { TrackedJob } from '../../../src/queues/jobs/tracked-job.ts';
import { textBytes } from '../../../src/queues/protocol/job-tracking.ts';
import { JOB_STATES } from '../../../src/queues/protocol/messages/list-jobs.ts';
import {
  HELD_JOBS,
  JOB_COMMAND,
  JOB_VERDICT,
  type JobCommandInput,
} from '../../../src/queues/protocol/messages/update-jobs.ts';
import { CONTENT, type Copy, QUEUE, TableWorld } from './table-world.ts';

const SEEDS = Number(process.env.FUZZ_SEEDS ?? 30);
const STEPS = 200;
const IDS = ['a', 'b', 'c', 'd'];
const { complete, retry, fail, postpone, release, suspend, update, progress } = JOB_COMMAND;
const REPORTS = [complete, complete, retry, fail, fail, postpone, release, suspend, update, progress];

class Fuzzer {
  readonly world: TableWorld;
  readonly trace: string[] = [];
  readonly #random: Prng;
  /** The attempts that have not reported their end. Their worker may have lost the ticket. */
  #attempts: { copy: Copy; fields: ReturnType<TableWorld['about']> & { lease: string } }[] = [];
  #count = 0;

  constructor(seed: number, hasRecords: boolean) {
    this.world = new TableWorld(hasRecords);
    this.#random = new Prng(`${seed}`);
  }

  act(): void {
    const { world } = this;
    const random = this.#random;
    const some = <T>(items: Iterable<T>, act: (item: T) => unknown) => {
      const all = [...items];
      if (all.length > 0) act(random.pick(all));
    };
    const actions = [
      () => this.#add(),
      () => this.#add(),
      () => this.#send({ type: JOB_COMMAND.cancel, id: random.pick(IDS), token: this.#name() }),
      () => some(world.jobs, (job) => this.#change(job)),
      () => some(world.jobs, (job) => this.#addChildren(job)),
      () => random.chance(0.3) && this.#clean(random.pick([HELD_JOBS, ...JOB_STATES])),
      () => some(world.tickets, (copy) => this.#start(copy)),
      () => some(world.tickets, (copy) => this.#start(copy)),
      () => some(world.tickets, (copy) => this.#start(copy)),
      () => this.#report(random.pick(REPORTS)),
      () => this.#report(random.pick(REPORTS)),
      () => some(world.letters, (letter) => this.#remove(letter, random.chance(0.8))),
      () =>
        some(
          world.jobs.filter(({ state }) => state === 'running'),
          (job) => world.step(() => world.table.onLeaseLost(job)),
        ),
      () =>
        world.step(() =>
          random.chance(0.1) ? world.table.expire(Infinity, 2) : world.table.expire(world.nowMs - 500, 9),
        ),
      () => [world.sync(), world.relay()],
      () => [world.sync(), world.relay()],
      () => {
        world.sync(random.between(0, 2));
        this.trace.push('failover');
        world.failOver(random.chance(0.5));
      },
    ];
    world.nowMs += random.between(0, 20);
    random.pick(actions)();
    if (random.chance(0.2)) world.evict();
  }

  /** Runs every job that can run. What remains must have a reason to wait. */
  runAll(): void {
    const { world } = this;
    this.#attempts = [];
    for (let round = 0; round < 100; round++) {
      world.sync();
      world.relay();
      if (world.tickets.size === 0) break;
      for (const copy of [...world.tickets]) {
        this.#start(copy);
        this.#report(complete);
      }
    }
    const stuck = world.jobs.filter(
      (job) => !job.isFinished && job.state !== 'waiting-children' && job.hasId,
    );
    expect(stuck.map(({ token, state }) => `${token} is ${state}`)).toEqual([]);
  }

  removeAll(): void {
    const { world } = this;
    for (const state of [HELD_JOBS, 'waiting-children']) this.#clean(state);
    for (const job of world.jobs)
      if (!job.isFinished) this.#send({ type: JOB_COMMAND.cancel, id: job.id, token: this.#name() });
    this.runAll();
    for (const job of world.jobs) if (job.isDead) world.step(() => world.table.onLetterGone(job));
    for (let round = 0; round < 10; round++) world.step(() => world.table.expire(Infinity, 1_000));
    world.sync();
  }

  checkInvariants(): void {
    const { jobs, table } = this.world;
    const { store } = table;
    const problems = jobs.flatMap((job) => {
      const isAwaited = ({ isFinished, state }: TrackedJob) => !isFinished || state === 'failed';
      const broken = {
        'is in the wrong list': job.listedAs !== job.state || store.byToken(job.token) !== job,
        'waits for no child':
          job.state === 'waiting-children' &&
          !job.isOpen &&
          !jobs.some((each) => store.parentOf(each) === job && isAwaited(each)),
        'waits for a free id': !job.isFinished && !store.holderOf(job.id),
      };
      return Object.entries(broken).flatMap(([what, is]) => (is ? `${job.token} ${what}` : []));
    });
    if (store.rows.bytes !== jobs.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0))
      problems.push('wrong bytes');
    if (store.finishedCount !== jobs.filter(({ isFinished }) => isFinished).length)
      problems.push('wrong count');
    if (problems.length > 0) throw new Error(problems.join());
  }

  #name(): string {
    return `t${++this.#count}`;
  }

  #send(command: JobCommandInput, isCommitted = false) {
    const result = this.world.execute(command, isCommitted);
    const type = Object.keys(JOB_COMMAND)[command.type];
    const jobs = command.jobs?.map(({ id, parent, options }) => `${id}<${parent} ${options ?? ''}`);
    const { id, token, text, offset, replace, rerun } = command;
    this.trace.push(
      `${type} ${JSON.stringify({ id, token, text, offset, replace, rerun, jobs })}: ${result?.verdict}`,
    );
    return result;
  }

  #jobs(count: number, hasRoot: boolean) {
    const random = this.#random;
    const sometimes = <T>(value: T) => (this.world.hasRecords && random.chance(0.3) ? value : undefined);
    return Array.from({ length: count }, (_, at) => ({
      ...CONTENT,
      parent: at === 0 ? -1 : random.between(hasRoot ? 0 : -1, at - 1),
      delayMs: random.pick([0, 0, 50]),
      id: (at > 0 || !hasRoot ? (sometimes(random.pick(IDS)) ?? sometimes(random.pick(IDS))) : null) ?? null,
      priority: sometimes(random.between(0, 2)) ?? -1,
      isOpen: sometimes(random.chance(0.3)) ?? false,
      options:
        sometimes(
          JSON.stringify({ onChildFailure: random.pick(['cancel', 'ignore']), attempts: sometimes(2) }),
        ) ?? null,
    }));
  }

  #add(): void {
    const random = this.#random;
    const [replace, rerun] = random.pick([
      [false, false],
      [true, false],
      [false, true],
    ]);
    const jobs = this.#jobs(rerun ? 1 : random.between(1, 4), true);
    this.#send({ type: JOB_COMMAND.add, id: random.pick(IDS), token: this.#name(), replace, rerun, jobs });
  }

  #addChildren({ id }: TrackedJob): void {
    const jobs = this.#jobs(this.#random.between(0, 2), false);
    this.#send({
      type: JOB_COMMAND.addChildren,
      id,
      token: this.#name(),
      jobs,
      isOpen: this.#random.chance(0.2),
    });
  }

  #change({ id, token }: TrackedJob): void {
    const random = this.#random;
    const type = random.pick([update, JOB_COMMAND.reschedule, JOB_COMMAND.promote, JOB_COMMAND.rerun]);
    const move = {
      queue: QUEUE,
      topic: QUEUE,
      priority: random.between(-1, 2),
      isTimed: true,
      delayMs: random.pick([0, 50]),
    };
    this.#send({
      type,
      id,
      token,
      request: this.#name(),
      jobs: [CONTENT],
      ...(type === JOB_COMMAND.reschedule && move),
    });
  }

  #clean(text: string): void {
    this.#send({ type: JOB_COMMAND.clean, id: '', token: '', request: this.#name(), text });
  }

  #start(copy: Copy): void {
    const { world } = this;
    copy.deliveries++;
    const fields = { ...world.about(copy), lease: `m ${this.#name()}` };
    const verdict = this.#send({ type: JOB_COMMAND.start, ...fields })?.verdict;
    world.sync();
    if (verdict === JOB_VERDICT.applied) this.#attempts.push({ copy, fields });
    else if (verdict !== JOB_VERDICT.lost) this.#acknowledge(copy, verdict === JOB_VERDICT.failed);
  }

  #report(type: number): void {
    const at = this.#random.between(0, Math.max(0, this.#attempts.length - 1));
    const { copy, fields } = this.#attempts[at] ?? {};
    if (!copy || !fields) return;
    const { verdict, number = -1 } = this.#send({ type, ...fields, text: '1', jobs: [CONTENT] }) ?? {};
    if (verdict === undefined) return;
    this.world.sync();
    const isApplied = verdict === JOB_VERDICT.applied;
    if (isApplied && (type === update || type === progress || type === suspend)) return;
    this.#attempts.splice(at, 1);
    if (copy.deliveries !== fields.attempt || verdict === JOB_VERDICT.lost) return;
    if (!isApplied || type === complete || type === fail) this.#acknowledge(copy, isApplied && type === fail);
    else if (type === postpone || number >= 0) copy.deliveries--;
  }

  #acknowledge(copy: Copy, isRejected: boolean): void {
    const { tickets, letters } = this.world;
    if (tickets.delete(copy) && isRejected)
      letters.add({ ...copy, tracking: { ...copy.tracking, wasDead: true } });
  }

  #remove(letter: Copy, redrives: boolean): void {
    const { world } = this;
    world.letters.delete(letter);
    const fields = world.about(redrives ? world.copy(letter.id, letter.tracking) : letter);
    this.#send(
      { type: redrives ? JOB_COMMAND.redriven : JOB_COMMAND.purged, ...fields, jobs: [CONTENT] },
      redrives,
    );
    world.sync();
  }
}

test.each([
  ['at feature level 17', STEPS],
  ['at feature level 18', 0],
  ['while the feature level rises', STEPS / 2],
])('the jobs survive failovers, finish and leave nothing behind %s', (_, risesAt) => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const fuzzer = new Fuzzer(seed, false);
    const { world, trace } = fuzzer;
    try {
      for (let step = 0; step < STEPS; step++) {
        world.hasRecords = step >= risesAt;
        fuzzer.act();
        fuzzer.checkInvariants();
      }
      fuzzer.runAll();
      world.hasRecords = true;
      fuzzer.removeAll();
      expect([
        world.jobs.map(({ token }) => token),
        [...world.compacted.keys()],
        world.table.store.rows.bytes,
      ]).toEqual([[], [], 0]);
    } catch (error) {
      (error as Error).message +=
        `\nwith seed ${seed}, after:\n${trace.slice(-Number(process.env.FUZZ_LINES ?? 10)).join('\n')}`;
      throw error;
    }
  }
});

test('a status with any member replaced is ignored, or is read as a job that can be stored again', async () => {
  const valid = readUtf8(
    statusRecord('a', new TrackedJob('a', 't', QUEUE, QUEUE, 1), true).value as Uint8Array,
  );
  const names = fc.constantFrom(
    ...['id', 'state', 'attempts', 'dueAt', 'error', 'children', 'progress', 'tracking', '__proto__'],
    ...['token', 'offset', 'turn', 'lease', 'priority', 'isUnsent', 'isHeld'],
  );
  const members = fc.dictionary(names, fc.jsonValue({ maxDepth: 2 }), { maxKeys: 2 });
  const changed = fc.tuple(members, members).map(([outer, inner]) => {
    const status = JSON.parse(valid);
    return JSON.stringify({ ...status, tracking: { ...status.tracking, ...inner }, ...outer });
  });
  await fc.assert(
    fc.property(fc.oneof(changed, changed, fc.json(), fc.string()), (text) => {
      const job = jobIn({ value: textBytes(text), headers: [] });
      const again = job && jobIn({ value: statusRecord('a', job, true).value, headers: [] });
      expect(again).toEqual(job);
    }),
    { seed: 1, numRuns: 500 },
  );
});

test('a status with contradictory ticket fields is loaded as a job that satisfies the assertions', async () => {
  const optional = <T>(value: T) => fc.constantFrom(value, undefined);
  const tracking = fc.record({
    offset: fc.constantFrom(-1, 3),
    movedOffset: optional(2),
    isUnsent: optional(true),
    isHeld: optional(true),
    isLeaseOpen: optional(true),
  });
  await fc.assert(
    fc.property(fc.constantFrom(...JOB_STATES), tracking, fc.boolean(), (state, fields, hasId) => {
      const { store } = new TableWorld(true).table;
      const stored = { token: 't', topic: QUEUE, partition: 0, movedPartition: 0, ...fields };
      const value = textBytes(JSON.stringify({ id: 'a', queue: QUEUE, state, tracking: stored }));
      store.load(hasId ? 'a' : 'odradek.status:t', { value, headers: [], timestamp: 0 });
      expect(() => assertTicket(store.byToken('t') as TrackedJob)).not.toThrow();
    }),
    { seed: 1, numRuns: 300 },
  );
});

test('options are accepted only if every member is known and valid', async () => {
  const names = fc.constantFrom(
    'attempts',
    'backoff',
    'onChildFailure',
    'delayAfterChildrenMs',
    '__proto__',
    'x',
  );
  const objects = fc.dictionary(names, fc.oneof(fc.jsonValue({ maxDepth: 2 }), fc.nat(5)), { maxKeys: 2 });
  await fc.assert(
    fc.property(
      fc.oneof(
        objects.map((each) => JSON.stringify(each)),
        fc.json(),
        fc.string(),
      ),
      (text) => {
        const { attempts = 1, delayAfterChildrenMs = 0, ...others } = parseOptions(text) ?? {};
        expect([
          attempts > 0,
          Number.isInteger(attempts),
          Number.isInteger(delayAfterChildrenMs),
          others,
        ]).toEqual([true, true, true, {}]);
      },
    ),
    { seed: 1, numRuns: 500 },
  );
});
