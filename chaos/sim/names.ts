/** The simulated name server. An address is the name of the machine that had it first. */

import type { Connection, ConnectionHandlers, Platform } from '../../src/core/platform/ports.ts';
import { HostResolver } from '../../src/core/transport/tcp/host-resolver.ts';
import { lookupReporter } from '../../src/core/transport/tcp/lookup-events.ts';
import { Disturbances } from './disturbances.ts';

export type ResolverPorts = Pick<Platform, 'clock' | 'timers' | 'logger'>;

export class NameServer {
  readonly #conditions = { lookupMs: 0, failure: 0 };
  readonly #disturbances = new Disturbances(this.#conditions);
  /** The machine at each address that has changed hands. */
  readonly #holders = new Map<string, string>();
  /** The outdated records that lookups still return, by machine. */
  #stale: ReadonlyMap<string, string> | undefined;

  /** Delays every lookup, and then lets it fail if `fails` is set, until the returned function is called. */
  slowDown(lookupMs: number, fails: boolean): () => void {
    return this.#disturbances.begin({ lookupMs, failure: Number(fails) });
  }

  /** Gives each machine the address of the next one. Lookups return the old ones until the returned function is called. */
  rotateAddresses(machines: readonly string[]): () => void {
    const stale = new Map([
      ...machines.map((name) => [name, this.#addressOf(name)] as const),
      ...(this.#stale ?? []),
    ]);
    const addresses = machines.map((name) => this.#addressOf(name));
    for (const [at, name] of machines.entries())
      this.#holders.set(addresses[(at + 1) % machines.length] as string, name);
    this.#stale = stale;
    return () => {
      if (this.#stale === stale) this.#stale = undefined;
    };
  }

  machineAt(address: string): string {
    return this.#holders.get(address) ?? address;
  }

  /** Returns the product's resolver for one process. */
  resolverFor(ports: ResolverPorts): HostResolver<string> {
    const lookUp = async (host: string): Promise<string> => {
      const { lookupMs, failure } = this.#conditions;
      if (lookupMs > 0) await new Promise<void>((resolve) => ports.timers.set(lookupMs, resolve));
      if (failure) throw Object.assign(new Error(`getaddrinfo EAI_AGAIN ${host}`), { code: 'EAI_AGAIN' });
      return this.#stale?.get(host) ?? this.#addressOf(host);
    };
    return new HostResolver({ ...ports, lookUp, onProblem: lookupReporter(ports) });
  }

  #addressOf(machine: string): string {
    for (const [address, holder] of this.#holders) if (holder === machine) return address;
    return machine;
  }
}

/** Returns a connection that first looks up its host, and holds back its messages until then. */
export function afterLookup(
  { timers }: ResolverPorts,
  resolver: HostResolver<string>,
  { host, url }: { readonly host: string; readonly url: string },
  handlers: ConnectionHandlers,
  connect: (address: string) => Connection,
): Connection {
  let connection: Connection | undefined;
  let isEnded = false;
  const held: ((opened: Connection) => void)[] = [];
  const forward = (act: (opened: Connection) => void) => (connection ? act(connection) : void held.push(act));
  handlers.onStep?.('lookup');
  const cancel = resolver.resolve(host, (result) => {
    isEnded = 'error' in result;
    if ('error' in result) return handlers.onClose({ code: 'unreachable', message: result.error.message });
    handlers.onStep?.('connect');
    connection = connect(result.address);
    for (const act of held.splice(0)) act(connection);
  });
  return {
    remote: url,
    get bufferedBytes() {
      return connection?.bufferedBytes ?? 0;
    },
    send: (parts, onSent) => forward((opened) => opened.send(parts, onSent)),
    setReading: (reading) => forward((opened) => opened.setReading(reading)),
    close: (reason) => {
      if (connection || isEnded) return connection?.close(reason);
      isEnded = true;
      cancel();
      timers.soon(() => handlers.onClose({ code: 'closed', message: 'closed by this side' }));
    },
  };
}
