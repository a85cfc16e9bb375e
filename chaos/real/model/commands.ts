/** The fast-check commands. Each has a precondition and acts on both the model and the cluster. */
import * as fc from 'fast-check';
import { type Impairment, type Model, PARTITIONS } from './model.ts';
import type { Role, Session } from './session.ts';

type Command = fc.AsyncCommand<Model, Session>;

/** All three nodes may be down at once, and acknowledged records must survive that. */
const IMPAIRED_MAX = 3;
const RECORDS_MAX = 20;

const VERBS: Readonly<Record<Impairment, string>> = { killed: 'kill', stopped: 'stop', cut: 'cut' };

class Strike implements Command {
  readonly #how: Impairment;
  readonly #role: Role;
  readonly #partition: number;

  constructor(how: Impairment, role: Role, partition: number) {
    this.#how = how;
    this.#role = role;
    this.#partition = partition;
  }

  check(model: Model): boolean {
    return model.impaired.size < IMPAIRED_MAX;
  }

  async run(model: Model, session: Session): Promise<void> {
    const id = await session.find(this.#role, this.#partition);
    if (model.impaired.has(id)) return;
    await session.strike(id, this.#how);
    model.did(`${VERBS[this.#how]} ${this.#role}`);
  }

  toString(): string {
    return `${VERBS[this.#how]}(${describe(this.#role, this.#partition)})`;
  }
}

/** Restarts, resumes or reconnects one impaired node. */
class Recover implements Command {
  readonly #which: number;

  constructor(which: number) {
    this.#which = which;
  }

  check(model: Model): boolean {
    return model.impaired.size > 0;
  }

  async run(model: Model, session: Session): Promise<void> {
    const ids = [...model.impaired.keys()];
    const id = ids[this.#which % ids.length];
    if (id === undefined) return;
    await session.recover(id);
    model.did('recover');
  }

  toString(): string {
    return `recover(${this.#which})`;
  }
}

class Restart implements Command {
  readonly #role: Role;
  readonly #partition: number;

  constructor(role: Role, partition: number) {
    this.#role = role;
    this.#partition = partition;
  }

  check(model: Model): boolean {
    return model.impaired.size === 0;
  }

  async run(model: Model, session: Session): Promise<void> {
    await session.restart(await session.find(this.#role, this.#partition));
    model.did(`restart ${this.#role}`);
  }

  toString(): string {
    return `restart(${describe(this.#role, this.#partition)})`;
  }
}

class Produce implements Command {
  readonly #partition: number;
  readonly #count: number;

  constructor(partition: number, count: number) {
    this.#partition = partition;
    this.#count = count;
  }

  check(): boolean {
    return true;
  }

  async run(model: Model, session: Session): Promise<void> {
    await session.produce(this.#partition, this.#count);
    model.did(model.mustServe ? 'produce' : 'produce without a majority');
  }

  toString(): string {
    return `produce(${this.#count} to ${this.#partition})`;
  }
}

class Consume implements Command {
  check(): boolean {
    return true;
  }

  async run(model: Model, session: Session): Promise<void> {
    await session.consume();
    model.did('consume');
  }

  toString(): string {
    return 'consume()';
  }
}

class Commit implements Command {
  readonly #partition: number;

  constructor(partition: number) {
    this.#partition = partition;
  }

  check(model: Model): boolean {
    return model.mustServe;
  }

  async run(model: Model, session: Session): Promise<void> {
    await session.commit(this.#partition);
    model.did('commit');
  }

  toString(): string {
    return `commit(${this.#partition})`;
  }
}

const describe = (role: Role, partition: number) =>
  role === 'controller' ? role : `${role} of ${partition}`;

const partition = fc.nat(PARTITIONS - 1);
const role = fc.constantFrom<Role>('leader', 'controller', 'follower');
const how = fc.constantFrom<Impairment>('killed', 'stopped', 'cut');

/** Generates sequences of at most `maxCommands` commands. `replayPath` replays a failed sequence. */
export const commandsOf = (maxCommands: number, replayPath: string | undefined) =>
  fc.commands(
    [
      fc
        .tuple(partition, fc.integer({ min: 1, max: RECORDS_MAX }))
        .map(([at, count]) => new Produce(at, count)),
      fc.tuple(how, role, partition).map(([what, whom, at]) => new Strike(what, whom, at)),
      // Listed twice, because writes between two faults are the most likely to reveal bugs.
      fc.tuple(how, role, partition).map(([what, whom, at]) => new Strike(what, whom, at)),
      fc.constant(new Consume()),
      fc.nat(1).map((which) => new Recover(which)),
      partition.map((at) => new Commit(at)),
      fc.tuple(role, partition).map(([whom, at]) => new Restart(whom, at)),
    ],
    { maxCommands, size: 'max', ...(replayPath === undefined ? {} : { replayPath }) },
  );
