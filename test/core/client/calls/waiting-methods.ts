/** The public methods that wait. They come from the snapshot of the public surface, which its own test keeps current. */

import { readFileSync } from 'node:fs';

export const SURFACE = readFileSync(
  new URL('../../../releases/surface/snapshot.txt', import.meta.url),
  'utf8',
);

/** The methods that lack `timeoutMs` or `signal`, by reason. */
export const EXEMPT: Readonly<Record<string, RegExp>> = {
  'the language calls it without arguments': /\[Symbol\./,
  'the application implements it':
    /^(Serde|Serializer|Deserializer|RebalanceListener|Query(Channel|Transport)|\w+Options)\./,
  'NestJS defines its signature': /^(Client|Server)Odradek\./,
  "it waits only for the application's own code or database client": /^(Tracing\.process$|\w*Outbox\.)/,
  'it runs until `close`, which has the limits': /^(Consumer\.(run|pipeTo)|StreamsApp\.run)$/,
  'its first argument is the time limit, and its second has the signal': /^(Share)?Consumer\.poll$/,
  'it is a test fixture, which the test runner limits': /^(TestCluster|ClusterNode|TestDriver)\./,
};

export interface WaitingMethod {
  /** Such as `Queue.getJob`. */
  readonly name: string;
  readonly hasLimits: boolean;
}

export function waitingMethods(surface = SURFACE): WaitingMethod[] {
  const typesWith = (option: string) =>
    new Set(
      Array.from(surface.matchAll(RegExp(`^type \\S+ (\\w+) ${option}: optional`, 'gm')), ([, type]) => type),
    ).add(option);
  const needed = [typesWith('timeoutMs'), typesWith('signal')];
  const methods = surface.matchAll(/^type odradek\S* (\w+) (\S+) call: (.*)\): (?:Promise|Async\w+)</gm);
  return Array.from(methods, ([, type, method, parameters]) => {
    const words =
      parameters
        .split(/_\??: /)
        .at(-1)
        ?.split(/\W+/) ?? [];
    return {
      name: `${type}.${method}`,
      hasLimits: needed.every((types) => words.some((word) => types.has(word))),
    };
  });
}
