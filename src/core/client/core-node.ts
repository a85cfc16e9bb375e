/** Gives a client the WebSockets, clock, timers and codecs of Node.js. */

import { installNativeCrc32cLater } from '../platform/crypto/crc32c.ts';
import { nodeDigests } from '../platform/crypto/digests.ts';
import { nodeRandom } from '../platform/crypto/random.ts';
import { captureContext } from '../platform/process/async-context.ts';
import { nodeClock } from '../platform/time/clock.ts';
import { nodeTimers } from '../platform/time/timers.ts';
import { crc32cJs, setCrc32c } from '../protocol/bytes/crc32c.ts';
import { nodeCodecs } from '../protocol/codecs/native.ts';
import { ClientContext, type ClientPorts } from './client-context.ts';
import { silentLogger } from './cluster/rpc.ts';
import { CoreClient } from './core-client.ts';
import type { Checked, ClientOptions, OdradekOptions as PortableOptions } from './options.ts';
import { LoopClock, RunningTime } from './running-time.ts';
import { splitTls, type TlsOptions, type TlsProvider } from './tls.ts';

/** The options of `new Odradek`. Browsers have all of them except `tls`. */
export interface OdradekOptions extends PortableOptions {
  /**
   * A private certificate authority, and a client certificate for mTLS. Requires `wss://` addresses. A function is
   * called for each connection, so that certificates can be renewed.
   */
  readonly tls?: TlsOptions | TlsProvider | undefined;
}

let triedNativeCrc32c = false;
const processLoop = new LoopClock({ clock: nodeClock, timers: nodeTimers });

/** @internal Returns the portable options, and the ports of Node.js except for those that `ports` overrides. */
export function onNode(
  options: Checked<OdradekOptions>,
  ports: Partial<ClientPorts>,
): [ClientOptions, ClientPorts] {
  if (!triedNativeCrc32c) {
    triedNativeCrc32c = true;
    const install = { js: crc32cJs, install: setCrc32c };
    installNativeCrc32cLater(install, options?.logger ?? silentLogger);
  }
  const [dialer, portable] = splitTls(options, ports.logger ?? options?.logger);
  const { clock = nodeClock, timers = nodeTimers, hasPunctualTimers = true } = ports;
  const loop = clock === nodeClock && timers === nodeTimers ? processLoop : new LoopClock({ clock, timers });
  return [
    portable,
    {
      dialer,
      clock,
      timers,
      runningTime: hasPunctualTimers ? new RunningTime(loop) : undefined,
      random: nodeRandom,
      digests: nodeDigests,
      captureContext,
      codecs: nodeCodecs(options?.logger ?? silentLogger),
      ...(options?.logger && { logger: options.logger }),
      ...ports,
    },
  ];
}

/** @internal Creates a client that has only the core's parts. */
export function createCoreClient(
  options: Checked<OdradekOptions>,
  ports: Partial<ClientPorts> = {},
): CoreClient {
  return new CoreClient(new ClientContext(...onNode(options, ports)));
}
