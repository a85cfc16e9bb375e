/**
 * Runs several consumer groups on one topic while nodes are killed. Reports the records that each group
 * missed, and those that it read again after committing their offsets.
 */
import { spawn } from 'node:child_process';
import { createWriteStream, mkdirSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import type { CompatCluster } from './support.ts';

const TOPIC = 'shared';
const PARTITIONS = 6;
const MEMBERS = 3;
const SEND_INTERVAL_MS = 10;
const WATCH_INTERVAL_MS = 200;
/** After each change, this many records are written to each partition before the next. */
const NEW_RECORDS = 30;
const CATCH_UP_MS = 60_000;
/** The time allowed for final commits. Some clients commit only when they leave. */
const LAST_COMMITS_MS = 15_000;
/** A read may be reported this long after its commit, because of delays in pipes and event loops. */
const NOTED_LATE_MS_MAX = 2_000;
/** The directory for the clients' logs of the latest run. */
const logs = resolve('node_modules/.cache/odradek/group-trial');

interface MemberOptions {
  readonly kafka: string;
  readonly groupId: string;
  readonly topic: string;
  /** The member's index in its group. A restarted member keeps its index. */
  readonly index: number;
  readonly logFile: string;
  /** Must be called for each record that the member reads. */
  readonly onRecord: (partition: number, offset: number) => void;
}

type Leave = () => Promise<void>;

/** Starts a member that commits its offsets. Resolves to a function that makes it leave the group. */
export type StartMember = (joining: MemberOptions) => Promise<Leave>;

/** Runs a member as a child process, which must print "PARTITION OFFSET" for each record. */
export function memberProcess(commandLine: (joining: MemberOptions) => readonly string[]): StartMember {
  return async (joining) => {
    const [command = '', ...args] = commandLine(joining);
    const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'pipe'] });
    child.stderr.pipe(createWriteStream(joining.logFile, { flags: 'a' }));
    createInterface(child.stdout).on('line', (line) => {
      const [partition = -1, offset = -1] = line.split(' ').map(Number);
      joining.onRecord(partition, offset);
    });
    const closed = new Promise<void>((resolve) => child.on('close', () => resolve()));
    return () => {
      child.kill('SIGTERM');
      return closed;
    };
  };
}

interface Verdict {
  /** The changes after which the group did not catch up in time. */
  readonly stuckAfter: string[];
  readonly missed: string[];
  readonly readAgain: string[];
  readonly notCommitted: string[];
}

/** The result of a group without any problems. */
export const FLAWLESS: Verdict = { stuckAfter: [], missed: [], readAgain: [], notCommitted: [] };

/** Tracks the records that one group has read. */
class GroupProgress {
  readonly stuckAfter: string[] = [];
  readonly readAgain: string[] = [];
  readonly #read = Array.from({ length: PARTITIONS }, () => new Set<number>());
  /** Samples of the committed offsets, oldest first. */
  #committed: { readonly atMs: number; readonly offsets: ReadonlyMap<number, number> }[] = [];

  onRecord(partition: number, offset: number): void {
    const seen = this.#committed.findLast(({ atMs }) => atMs < Date.now() - NOTED_LATE_MS_MAX);
    const committed = seen?.offsets.get(partition) ?? 0;
    const read = this.#read[partition];
    if (read?.has(offset) && offset < committed)
      this.readAgain.push(`${partition}@${offset}, committed ${committed}`);
    read?.add(offset);
  }

  onCommitted(offsets: ReadonlyMap<number, number>): void {
    this.#committed = [...this.#committed.slice(-50), { atMs: Date.now(), offsets }];
  }

  missing(ends: readonly number[]): string[] {
    return ends.flatMap((end, partition) =>
      Array.from({ length: end }, (_, offset) => offset)
        .filter((offset) => !this.#read[partition]?.has(offset))
        .map((offset) => `${partition}@${offset}`),
    );
  }

  notCommitted(ends: readonly number[]): string[] {
    const offsets = this.#committed.at(-1)?.offsets;
    return ends.flatMap((end, partition) => {
      const committed = offsets?.get(partition);
      return committed === end ? [] : [`${partition}: ${committed} of ${end}`];
    });
  }
}

export class GroupTrial {
  readonly #cluster: CompatCluster;
  readonly #groups: Readonly<Record<string, StartMember>>;
  readonly #readings: ReadonlyMap<string, GroupProgress>;
  readonly #members = new Map<string, Leave[]>();
  /** For each partition, the offset after its last acknowledged record. */
  readonly #ends: number[] = new Array(PARTITIONS).fill(0);
  #isWriting = true;
  #written: Promise<void> = Promise.resolve();

  constructor(cluster: CompatCluster, groups: Readonly<Record<string, StartMember>>) {
    this.#cluster = cluster;
    this.#groups = groups;
    this.#readings = new Map(Object.keys(groups).map((groupId) => [groupId, new GroupProgress()]));
  }

  /** Starts the producer and the members of all groups. */
  async start(): Promise<void> {
    rmSync(logs, { recursive: true, force: true });
    mkdirSync(logs, { recursive: true });
    await this.#cluster.client
      .admin()
      .createTopic({ name: TOPIC, partitions: PARTITIONS, replicationFactor: 3 });
    for (const groupId of this.#readings.keys()) {
      const members = Array.from({ length: MEMBERS }, (_, index) => this.#join(groupId, index));
      this.#members.set(groupId, await Promise.all(members));
    }
    this.#written = this.#write();
    await this.#catchUp('the start');
  }

  #join(groupId: string, index: number): Promise<Leave> {
    const startMember = this.#groups[groupId];
    const reading = this.#readings.get(groupId);
    if (!startMember || !reading) throw new Error(`there is no group ${groupId}`);
    return startMember({
      kafka: this.#cluster.kafka,
      groupId,
      topic: TOPIC,
      index,
      logFile: join(logs, `${groupId}-${index}.log`),
      onRecord: (partition, offset) => reading.onRecord(partition, offset),
    });
  }

  async #write(): Promise<void> {
    const producer = this.#cluster.client.producer();
    const sent: Promise<void>[] = [];
    for (let count = 0; this.#isWriting; count++) {
      const partition = count % PARTITIONS;
      const acknowledged = producer.send({ topic: TOPIC, partition, value: `${count}` });
      sent.push(
        acknowledged.then(({ offset }) => {
          this.#ends[partition] = Math.max(this.#ends[partition] ?? 0, offset + 1);
        }),
      );
      await sleep(SEND_INTERVAL_MS);
    }
    await Promise.all(sent);
    await producer.close();
  }

  async #seeCommitted(): Promise<void> {
    const admin = this.#cluster.client.admin();
    for (const [groupId, reading] of this.#readings) {
      const offsets = await admin.fetchOffsets(groupId);
      reading.onCommitted(new Map(offsets.map(({ partition, offset }) => [partition, offset])));
    }
  }

  /** Makes a change, and waits until all groups have read what was written after it. */
  async after(change: string, make: () => Promise<unknown>): Promise<void> {
    await make();
    await this.#catchUp(change);
  }

  async #catchUp(change: string): Promise<void> {
    const deadlineMs = Date.now() + CATCH_UP_MS;
    const before = [...this.#ends];
    const isWritten = () =>
      !this.#isWriting || this.#ends.every((end, i) => end > (before[i] ?? 0) + NEW_RECORDS);
    while (!isWritten() && Date.now() < deadlineMs) await sleep(WATCH_INTERVAL_MS);
    const ends = [...this.#ends];
    const behind = () => [...this.#readings.values()].filter((each) => each.missing(ends).length > 0);
    while (behind().length > 0 && Date.now() < deadlineMs) {
      await this.#seeCommitted();
      await sleep(WATCH_INTERVAL_MS);
    }
    const stuck = isWritten() ? behind() : this.#readings.values();
    for (const reading of stuck) reading.stuckAfter.push(change);
  }

  /** Restarts the first member of each of these groups. */
  async restartOne(groupIds: readonly string[]): Promise<void> {
    const restart = async (groupId: string) => {
      const [leave, ...others] = this.#members.get(groupId) ?? [];
      await leave?.();
      this.#members.set(groupId, [await this.#join(groupId, 0), ...others]);
    };
    await Promise.all(groupIds.map(restart));
  }

  /** Waits for the final commits. Commits are rejected during a rebalance, so members need time to retry. */
  async #lastCommits(): Promise<void> {
    const deadlineMs = Date.now() + LAST_COMMITS_MS;
    const isOpen = (reading: GroupProgress) => reading.notCommitted(this.#ends).length > 0;
    while ([...this.#readings.values()].some(isOpen) && Date.now() < deadlineMs) {
      await sleep(WATCH_INTERVAL_MS);
      await this.#seeCommitted();
    }
  }

  /** Stops producing, waits until all groups have caught up, and closes their members. */
  async finish(): Promise<ReadonlyMap<string, Verdict>> {
    this.#isWriting = false;
    await this.#written;
    await this.#catchUp('the end');
    await this.#lastCommits();
    await Promise.all([...this.#members.values()].flat().map((leave) => leave()));
    await this.#seeCommitted();
    const verdicts = [...this.#readings].map(([groupId, reading]): [string, Verdict] => {
      const { stuckAfter, readAgain } = reading;
      const [missed, notCommitted] = [reading.missing(this.#ends), reading.notCommitted(this.#ends)];
      return [groupId, { stuckAfter, missed, readAgain, notCommitted }];
    });
    return new Map(verdicts);
  }
}
