import type { OdradekClient } from '../../../../src/client/index.ts';
import type { ClientMachine } from '../../client-machine.ts';
import { type Reader, startConsumer, startSubscriber, startTable } from './readers.ts';
import type { Selection, SubscriptionRun } from './subscription-run.ts';

/** A user whose ACLs allow only the keys `SCOPED_KEYS`. */
export const SCOPED_USER = { username: 'user-1', password: 'of a single user' };
export const SCOPED_KEYS = ['{sub}', '{sub}/*'];
/** That user asks for everything, and must receive only these records. */
const SCOPE: Selection = { options: {}, filter: { keys: ['user-1'], prefixes: ['user-1/'] } };
/** Long enough for some connections of a frozen machine to time out. */
const FROZEN_MS_MAX = 8000;

const STARTERS = { subscriber: startSubscriber, consumer: startConsumer, table: startTable };
type Kind = keyof typeof STARTERS;

/** A machine whose readers share one client, and therefore its connections. */
export class ReaderMachine {
  readonly #run: SubscriptionRun;
  readonly #machine: ClientMachine;
  readonly #isScoped: boolean;
  readonly #readers = new Map<string, { readonly kind: Kind; readonly reader: Reader }>();
  #client!: OdradekClient;
  #names = 0;

  constructor(run: SubscriptionRun, name: string, isScoped: boolean) {
    this.#run = run;
    this.#machine = run.context.machine(name);
    this.#isScoped = isScoped;
    this.#startAll();
  }

  /** Adds the readers' current positions to the history. */
  report(): void {
    for (const { reader } of this.#readers.values()) reader.report?.();
  }

  /** Kills the process or powers the machine off, and restarts it with new readers. */
  crash(): void {
    const { machine } = this.#machine;
    for (const name of this.#readers.keys()) this.#forget(name);
    if (this.#run.context.random.chance(0.5)) machine.processCrash();
    else machine.powerLoss();
    machine.restart();
    this.#startAll();
  }

  /** Replaces one reader, or freezes or kills the process. */
  disturb(): void {
    const { random } = this.#run.context;
    if (this.#machine.machine.paused) return;
    if (random.chance(0.75)) this.#replaceReader();
    else if (random.chance(0.7)) this.#freeze();
    else this.crash();
  }

  #replaceReader(): void {
    const [name, { kind, reader }] = this.#run.context.random.pick([...this.#readers]);
    this.#forget(name);
    reader.close();
    this.#start(kind);
  }

  #freeze(): void {
    const { world, random } = this.#run.context;
    const { machine } = this.#machine;
    this.#run.note('subscriber frozen');
    machine.pause();
    world.schedule(random.between(1, FROZEN_MS_MAX), 'end of pause', () => {
      if (machine.paused) machine.resume();
    });
  }

  #startAll(): void {
    this.#client = this.#machine.client(this.#isScoped ? SCOPED_USER : undefined);
    for (const kind of ['subscriber', 'subscriber', 'table'] as const) this.#start(kind);
    // A consumer without a filter would fetch, which the scoped user may not.
    if (this.#isScoped) this.#run.note('subscription limited by a key-scoped ACL');
    else this.#start('consumer');
  }

  #start(kind: Kind): void {
    const name = `${this.#machine.machine.name}-${kind}${this.#names++}`;
    const selection = this.#isScoped ? SCOPE : this.#run.drawSelection();
    const reader = STARTERS[kind]({
      ...selection,
      name,
      run: this.#run,
      machine: this.#machine,
      client: this.#client,
    });
    this.#readers.set(name, { kind, reader });
  }

  #forget(name: string): void {
    this.#readers.get(name)?.reader.report?.();
    this.#readers.delete(name);
    for (const reading of [...this.#run.readings, ...this.#run.tables])
      if (reading.reader === name) reading.isOpen = false;
  }
}
