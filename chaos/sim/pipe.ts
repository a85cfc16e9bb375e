import type { CloseReason, Connection } from '../../src/core/platform/ports.ts';
import { RECORD_BATCH_HEADER_BYTES } from '../../src/core/protocol/records/record-batch.ts';
import type { Machine } from './event.ts';
import type { Firewall } from './firewall.ts';
import type { LinkConditions, Links } from './links.ts';
import { reliesOnOrder } from './ordered-messages.ts';
import { End, type Frame, type SideName, type SimSide } from './pipe-end.ts';
import type { Prng } from './prng.ts';
import type { Timeline } from './timeline.ts';
import { checksum, concatenate } from './trace.ts';

/** The period of a node's keepalives to its subscribers (docs/internals/keepalives.md). */
const KEEPALIVE_MS = 2_000;

/** The network that a connection runs through. */
export interface PipeNetwork {
  readonly conditions: LinkConditions;
  readonly links: Links;
  readonly firewall: Firewall;
  readonly nodes: ReadonlyMap<string, Machine>;
  isCut(from: string, to: string): boolean;
  /** Called when both ends are closed. */
  forget(pipe: SimPipe): void;
}

export interface SimPipeOptions {
  readonly id: number;
  readonly timeline: Timeline;
  readonly network: PipeNetwork;
  readonly random: Prng;
  readonly caller: SimSide;
  readonly remote: string;
  readonly targetName: string;
  /** True if messages on this connection may be duplicated. */
  readonly mayRepeat: boolean;
}

/** One message in this many is checksummed again on arrival, to detect senders that modify a sent buffer. */
const SENDS_PER_CHECK = 8;

/**
 * A simulated connection from end `a` (the caller) to end `b`. Each direction is a queue that faults can
 * stall.
 */
export class SimPipe {
  readonly id: number;
  /** True while the caller's messages are held back. */
  isStranded = false;
  readonly #options: SimPipeOptions;
  readonly #timeline: Timeline;
  readonly #a: End;
  readonly #b: End;
  /** True after a reset or after one end has dropped the connection. New messages are discarded. */
  #broken = false;
  #sent = 0;
  #hasRepeated = false;
  #isForgotten = false;

  constructor(options: SimPipeOptions) {
    this.id = options.id;
    this.#options = options;
    this.#timeline = options.timeline;
    this.#a = new End('a', options.caller.owner.node.name);
    this.#b = new End('b', options.targetName);
    for (const end of [this.#a, this.#b]) {
      end.route = `${end.nodeName}>${this.#peer(end).nodeName} ${options.id}`;
      end.pump = () => this.#pump(end);
    }
    this.#a.side = options.caller;
    this.#a.handlers = options.caller.handlers;
    this.#watchSilence();
  }

  get closed(): boolean {
    return this.#a.state === 'closed' && this.#b.state === 'closed';
  }

  touches(nodeName: string): boolean {
    return this.#a.nodeName === nodeName || this.#b.nodeName === nodeName;
  }

  connects(left: string, right: string): boolean {
    return this.touches(left) && this.touches(right);
  }

  wasOpenedBy(caller: string, called: string): boolean {
    return this.#a.nodeName === caller && this.#b.nodeName === called;
  }

  connection(name: SideName, remote = this.#options.remote): Connection {
    const end = this.#end(name);
    const pipe = this;
    return {
      remote,
      get bufferedBytes() {
        return pipe.#bufferedBytes(end);
      },
      send: (parts, onSent) => pipe.#send(end, parts, onSent),
      setReading: (reading) => {
        end.reading = reading;
        if (reading) pipe.#schedulePump(pipe.#peer(end), 0);
      },
      close: (reason) => pipe.close(name, reason),
    };
  }

  /** Simulates the round trip that establishes or refuses the connection. */
  handshake(accept: () => { side: SimSide } | { refusal: CloseReason } | undefined): void {
    const [a, b] = [this.#a, this.#b];
    this.#transmit(a, 'syn', 100, () => {
      const response = accept();
      if (response === undefined) return;
      if ('refusal' in response) {
        b.state = 'closed';
        // The caller gave up before its request arrived.
        if (this.closed) this.#options.network.forget(this);
        this.#transmit(b, 'refuse', 0, () => this.#finish(a, response.refusal));
        return;
      }
      b.side = response.side;
      b.state = 'open';
      b.handlers = response.side.accept?.();
      this.#watchSilence();
      this.#transmit(b, 'accept', 100, () => this.#opened(a));
    });
  }

  expireConnect(connectTimeoutMs: number): void {
    const expire = () => {
      if (this.#a.state === 'connecting')
        this.#abort(this.#a, { code: 'timeout', message: 'connecting took too long' });
    };
    this.#timeline.schedule(connectTimeoutMs, 'connect timeout', expire, this.#options.caller.owner);
  }

  /** Closes the connection gracefully. Messages that were already sent still arrive. */
  close(name: SideName, reason = 'closed'): void {
    const end = this.#end(name);
    if (end.state === 'closing' || end.state === 'closed' || end.side?.owner.alive !== true) return;
    const peer = this.#peer(end);
    const wasOpen = end.state === 'open';
    end.state = 'closing';
    this.#later(end, () => this.#finish(end, { code: 'closed', message: 'closed by this side' }));
    if (wasOpen) this.#transmit(end, 'fin', 0, () => this.#finish(peer, { code: 'closed', message: reason }));
    else this.#abandon();
  }

  /** Both sides lose the connection at once. */
  reset(message: string): void {
    this.#broken = true;
    for (const end of [this.#a, this.#b]) {
      end.drop(0);
      this.#later(end, () => this.#finish(end, { code: 'reset', message }));
    }
  }

  /** Drops one end without notifying the other. Returns true if the connection was open. */
  forgetSide(nodeName: string): boolean {
    const end = this.#a.nodeName === nodeName ? this.#a : this.#b;
    if (end.state !== 'open' || this.#broken) return false;
    this.#broken = true;
    this.#isForgotten = true;
    for (const each of [this.#a, this.#b]) each.drop(0);
    this.#later(end, () => this.#finish(end, { code: 'reset', message: 'forgotten by this side' }));
    this.#watchSilence();
    return true;
  }

  /** Handles the exit of a process at one end. Its kernel sends a reset, unless the machine lost power. */
  sideDied(nodeName: string, kind: 'process' | 'power'): void {
    const end = this.#a.nodeName === nodeName ? this.#a : this.#b;
    const peer = this.#peer(end);
    if (end.side === undefined && peer.nodeName !== nodeName) {
      // The connection is not accepted yet, so a restarted process may still accept it.
      this.cutsChanged();
      return;
    }
    end.state = 'closed';
    end.drop(this.#options.random.between(0, end.outgoing.length));
    if (kind === 'process') {
      this.#transmit(end, 'rst', 0, () =>
        this.#finish(peer, { code: 'reset', message: `${nodeName} is gone` }),
      );
    }
    if (peer.state === 'closed' || peer.nodeName === nodeName) this.#options.network.forget(this);
    this.cutsChanged();
  }

  /** Resumes delivery and updates timeouts after a partition, heal, pause or resume. */
  cutsChanged(): void {
    this.#watchSilence();
    for (const end of [this.#a, this.#b]) {
      if (end.outgoing.length > 0) this.#schedulePump(end, this.#delayMs(0));
    }
  }

  /** A quiet subscriber sends no frames that a new firewall rule could stop, but it has keepalives. */
  expectKeepalive(): void {
    if (this.#losesKeepalives())
      this.#timeline.schedule(KEEPALIVE_MS, 'keepalive', () => this.#watchSilence(), this.#a.side?.owner);
  }

  /** TCP stops sending keepalives if their acknowledgements are dropped, so either direction suffices. */
  #losesKeepalives(): boolean {
    const { firewall } = this.#options.network;
    if (!firewall.hasRules || this.#a.handlers?.use?.() !== 'subscribed') return false;
    const [client, server] = [this.#a.nodeName, this.#b.nodeName];
    const drops = (from: string, to: string): boolean =>
      firewall.drops({ from, to, server, bytes: 0, isSyn: false });
    return drops(client, server) || drops(server, client);
  }

  #opened(end: End): void {
    if (end.state !== 'connecting') return;
    end.state = 'open';
    this.#watchSilence();
    end.handlers?.onOpen?.();
    for (const parts of end.unsent.splice(0)) this.#send(end, parts);
  }

  #send(end: End, parts: readonly Uint8Array[], onSent?: () => void): void {
    if (end.side?.owner.alive !== true) return;
    if (end.state === 'connecting') end.unsent.push(parts);
    if (end.state !== 'open') return;
    const { lossRate, resetRate, duplicateRate, reorderRate } = this.#options.network.conditions;
    const random = this.#options.random;
    const disorderRate = lossRate + reorderRate + (this.#options.mayRepeat ? duplicateRate : 0);
    const isOrdered = disorderRate > 0 && reliesOnOrder(parts, end === this.#a);
    if (random.chance(resetRate + (isOrdered ? disorderRate : 0))) this.reset('injected reset');
    if (this.#broken || (!isOrdered && random.chance(lossRate))) return;
    const sum = checksum(parts);
    const isChecked = this.#sent++ % SENDS_PER_CHECK === 0;
    const isRepeated = !isOrdered && this.#options.mayRepeat && random.chance(duplicateRate);
    let inFlight = isRepeated ? 2 : 1;
    const arrive = (bytes: Uint8Array) => {
      if (isChecked && checksum(parts) !== sum) {
        throw new Error(`${end.nodeName} changed a buffer that it had sent to ${this.#peer(end).nodeName}`);
      }
      if (--inFlight === 0) onSent?.();
      this.#receive(this.#peer(end), bytes);
    };
    this.#hasRepeated ||= isRepeated;
    for (let copies = inFlight; copies > 0; copies -= 1) {
      // Deliver a separate copy each time, because a receiver may modify the buffer.
      const bytes = this.#corruptByChance(concatenate(parts));
      this.#transmit(end, 'message', bytes.length, () => arrive(bytes), sum, isOrdered);
    }
  }

  #corruptByChance(bytes: Uint8Array): Uint8Array {
    const random = this.#options.random;
    if (bytes.length > 0 && random.chance(this.#options.network.conditions.corruptRate)) {
      const position = random.between(0, bytes.length - 1);
      bytes[position] = (bytes[position] ?? 0) ^ random.between(1, 255);
    }
    return bytes;
  }

  #receive(end: End, bytes: Uint8Array): void {
    if (end.state !== 'open') return;
    if (bytes.length > (end.side?.messageBytesMax ?? 0)) {
      this.#abort(end, { code: 'protocol', message: `message of ${bytes.length} bytes is too large` });
      return;
    }
    if (bytes.length > RECORD_BATCH_HEADER_BYTES) end.side?.owner.slabs?.lendToMessage(bytes);
    end.handlers?.onMessage(this.#split(bytes));
  }

  /** Splits some messages at random positions, since receivers must not rely on chunk boundaries. */
  #split(bytes: Uint8Array): Uint8Array[] {
    const random = this.#options.random;
    if (!random.chance(0.25)) return [bytes];
    const cuts = [random.between(0, bytes.length), random.between(0, bytes.length)].sort((x, y) => x - y);
    const [first = 0, second = 0] = cuts;
    return [bytes.subarray(0, first), bytes.subarray(first, second), bytes.subarray(second)];
  }

  /** Queues a frame for delivery, normally after the earlier frames from this end. */
  #transmit(
    end: End,
    label: string,
    bytes: number,
    arrive: () => void,
    checksum = 0,
    isOrdered = false,
  ): void {
    const { reorderRate } = this.#options.network.conditions;
    const random = this.#options.random;
    const linkMs = this.#options.network.links.delayMs(end.nodeName, this.#peer(end).nodeName);
    const dueMs = Math.max(this.#timeline.nowMs + this.#delayMs(bytes) + linkMs, end.lastDueMs);
    end.lastDueMs = dueMs;
    const frame = { label, checksum, bytes, dueMs, arrive };
    if (bytes > 0 && !isOrdered && !this.#hasRepeated && random.chance(reorderRate))
      end.outgoing.splice(random.between(0, end.outgoing.length), 0, frame);
    else end.outgoing.push(frame);
    end.outgoingBytes += bytes;
    // Only the head of the queue needs a timer. Its delivery schedules the next frame.
    if (end.outgoing[0] === frame) this.#schedulePump(end, dueMs - this.#timeline.nowMs);
  }

  #schedulePump(end: End, delayMs: number): void {
    const peer = this.#peer(end);
    const head = end.outgoing[0];
    if (head === undefined) return;
    const node = this.#options.network.nodes.get(peer.nodeName);
    const owner = peer.side?.owner ?? (node?.running === true ? node.incarnation : undefined);
    this.#timeline.schedule(delayMs, 'net', end.pump, owner, end.route);
  }

  /** Delivers the first frame if it is due and the link is not blocked. */
  #pump(end: End): void {
    const peer = this.#peer(end);
    const frame = end.outgoing[0];
    if (frame === undefined || this.#options.network.isCut(end.nodeName, peer.nodeName)) return;
    if (!peer.reading && peer.state === 'open') return;
    if (this.isStranded && end === this.#a) return;
    if (this.#options.network.links.isStalled(end.nodeName, peer.nodeName)) return;
    if (frame.dueMs > this.#timeline.nowMs) {
      this.#schedulePump(end, frame.dueMs - this.#timeline.nowMs);
      return;
    }
    if (this.#isDropped(end, frame)) return;
    const wasBuffered = this.#bufferedBytes(end) > 0;
    end.outgoing.shift();
    end.outgoingBytes -= frame.bytes;
    this.#timeline.trace.add(frame.label, frame.bytes, frame.checksum);
    this.#schedulePump(end, Math.max(0, (end.outgoing[0]?.dueMs ?? 0) - this.#timeline.nowMs));
    if (wasBuffered && this.#bufferedBytes(end) === 0) this.#drained(end);
    frame.arrive();
  }

  #isDropped(end: End, { bytes, label }: Frame): boolean {
    const { firewall } = this.#options.network;
    const [from, to, server] = [end.nodeName, this.#peer(end).nodeName, this.#b.nodeName];
    const wasStuck = end.isStuck;
    end.isStuck = firewall.hasRules && firewall.drops({ from, to, server, bytes, isSyn: label === 'syn' });
    if (end.isStuck !== wasStuck) this.#watchSilence();
    return end.isStuck;
  }

  #drained(end: End): void {
    const notify = () => {
      if (end.state === 'open') end.handlers?.onDrain?.();
    };
    this.#timeline.schedule(0, 'drain', notify, end.side?.owner);
  }

  #bufferedBytes(end: End): number {
    if (end.state === 'closed') return 0;
    const unsentBytes = end.unsent.reduce(
      (sum, parts) => sum + parts.reduce((all, part) => all + part.length, 0),
      0,
    );
    return Math.max(0, end.outgoingBytes + unsentBytes - this.#options.network.conditions.windowBytes);
  }

  /** Closes this end immediately and sends a reset to the peer. */
  #abort(end: End, reason: CloseReason): void {
    const peer = this.#peer(end);
    const peerReason: CloseReason =
      reason.code === 'protocol'
        ? { code: 'oversized', message: reason.message }
        : { code: 'reset', message: 'reset by peer' };
    end.drop(0);
    this.#finish(end, reason);
    this.#transmit(end, 'rst', 0, () => this.#finish(peer, peerReason));
  }

  /** Marks an end as closed and calls its `onClose` handler. */
  #finish(end: End, reason: CloseReason): void {
    if (end.state === 'closed') return;
    end.state = 'closed';
    end.unsent.length = 0;
    if (this.closed) this.#options.network.forget(this);
    end.handlers?.onClose(reason);
  }

  /** Cancels a connection attempt. If it was already accepted, the other side sees a reset. */
  #abandon(): void {
    const b = this.#b;
    this.#transmit(this.#a, 'rst', 0, () => {
      if (b.state === 'open') this.#finish(b, { code: 'reset', message: 'the caller gave up' });
      else b.state = 'closed';
      if (this.closed) this.#options.network.forget(this);
    });
  }

  /** Times out an end whose peer is unreachable. This models ping timeouts without simulating the pings. */
  #watchSilence(): void {
    for (const end of [this.#a, this.#b]) {
      const peer = this.#peer(end);
      const node = this.#options.network.nodes.get(peer.nodeName);
      // Pings and pongs queue behind a dropped frame.
      const cut = this.#options.network.isCut(peer.nodeName, end.nodeName) || end.isStuck || peer.isStuck;
      const silent =
        this.#isForgotten ||
        cut ||
        this.#losesKeepalives() ||
        node?.powered === false ||
        node?.paused === true;
      if (silent === end.silent && end.silence > 0) continue;
      end.silent = silent;
      end.silence += 1;
      if (silent) this.#expireSilence(end, end.silence);
    }
  }

  #expireSilence(end: End, silence: number): void {
    const expire = () => {
      if (end.silence !== silence || end.state !== 'open') return;
      this.#abort(end, { code: 'timeout', message: 'nothing heard from the other side' });
    };
    const { halfOpenTimeoutMs } = this.#options.network.conditions;
    this.#timeline.schedule(halfOpenTimeoutMs, 'half-open', expire, end.side?.owner);
  }

  #later(end: End, act: () => void): void {
    const owner = end.side?.owner;
    if (owner !== undefined) this.#timeline.schedule(this.#delayMs(0), 'close', act, owner);
    else if (end.state !== 'connecting') end.state = 'closed';
  }

  #delayMs(bytes: number): number {
    const { latencyMs, jitterMs, bytesPerMs } = this.#options.network.conditions;
    return latencyMs + this.#options.random.exponential(jitterMs) + bytes / bytesPerMs;
  }

  #end(name: SideName): End {
    return name === 'a' ? this.#a : this.#b;
  }

  #peer(end: End): End {
    return end === this.#a ? this.#b : this.#a;
  }
}
