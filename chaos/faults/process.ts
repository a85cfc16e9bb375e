import * as fc from 'fast-check';
import { faultKind, SKIPPED } from './fault.ts';
import { aTarget, type Target } from './target.ts';

/** Kills a process or powers its machine off, and restarts it later. */
export const kill = faultKind({
  kind: 'kill',
  weight: 8,
  params: fc.record({ target: aTarget, how: fc.constantFrom('process', 'power') }),
  inject: ({ target, how }, on) => {
    const member = on.resolve(target);
    return member.machine.running ? on.kill(member, how) : SKIPPED;
  },
});

/** Shuts a node down gracefully, kills it if that takes too long, and restarts it. */
export const stop = faultKind({
  kind: 'stop',
  weight: 3,
  params: fc.record({ target: aTarget }),
  inject: ({ target }, on) => {
    const member = on.resolve(target);
    if (!member.node) return SKIPPED;
    const { incarnation } = member.machine;
    on.cluster.stop(member);
    return () => {
      if (member.machine.incarnation === incarnation) on.kill(member, 'process')();
    };
  },
});

/** All nodes lose power at once. */
export const blackout = faultKind({
  kind: 'blackout',
  weight: 1,
  params: fc.record({}),
  inject: (_, on) => {
    const restarts = on.cluster.nodes.map((member) => on.kill(member, 'power'));
    return () => {
      for (const restart of restarts) restart();
    };
  },
});

/** Pauses a node's process while its clocks keep running. */
export const pause = faultKind({
  kind: 'pause',
  weight: 3,
  params: fc.record({ target: aTarget }),
  inject: ({ target }, on) => {
    const { machine } = on.resolve(target);
    if (!machine.running || machine.paused) return SKIPPED;
    machine.pause();
    return () => {
      if (machine.paused) machine.resume();
    };
  },
});

/** Kills a client process and starts a new one on the same machine. */
export const killClient = faultKind({
  kind: 'killClient',
  weight: 2,
  params: fc.record({ client: fc.integer({ min: 0, max: 5 }) }),
  inject: ({ client }, { workloads: { killable } }) => {
    const killed = killable[client % Math.max(1, killable.length)];
    if (!killed) return SKIPPED;
    killed.crash();
    return undefined;
  },
});

/**
 * Kills the active controller and a broker together, so the next controller gets no heartbeat from it
 * (KAFKA-18138).
 */
export const killTogether = faultKind({
  kind: 'killTogether',
  weight: 1,
  params: fc.record({ target: aTarget, how: fc.constantFrom('process', 'power') }),
  inject: ({ target, how }, on) => {
    const victims = new Set([on.resolve({ who: 'controller' }), on.resolve(target)]);
    if (![...victims].every(({ machine }) => machine.running)) return SKIPPED;
    const restarts = [...victims].map((member) => on.kill(member, how));
    return () => {
      for (const restart of restarts) restart();
    };
  },
});

/** Repeatedly pauses and resumes a node's process, as on an overloaded machine. */
export const slowCpu = faultKind({
  kind: 'slowCpu',
  weight: 2,
  params: fc.record({
    target: aTarget,
    runMs: fc.constantFrom<number[]>(1, 20),
    pauseMs: fc.constantFrom<number[]>(20, 150, 600),
  }),
  inject: ({ target, runMs, pauseMs }, on) => {
    const { machine } = on.resolve(target);
    let isOver = false;
    let isOurs = false;
    const resume = () => {
      if (isOurs && machine.paused) machine.resume();
      isOurs = false;
    };
    const stroke = () => {
      if (isOver) return;
      resume();
      on.world.schedule(runMs, 'slow CPU', () => {
        if (isOver) return;
        if (machine.running && !machine.paused) {
          machine.pause();
          isOurs = true;
        }
        on.world.schedule(pauseMs, 'slow CPU', stroke);
      });
    };
    stroke();
    return () => {
      isOver = true;
      resume();
    };
  },
});

/** Pauses one node, power-cycles all others, then resumes it. This caused a split brain in NATS 2.12.1. */
export const powerWhilePaused = faultKind({
  kind: 'powerWhilePaused',
  weight: 1,
  params: fc.record({
    target: aTarget,
    afterMs: fc.integer({ min: 1, max: 2500 }),
    downMs: fc.integer({ min: 1, max: 800 }),
  }),
  inject: ({ target, afterMs, downMs }, on) => {
    const frozen = on.resolve(target);
    if (!frozen.machine.running || frozen.machine.paused) return SKIPPED;
    frozen.machine.pause();
    let isOver = false;
    let restarts: (() => void)[] = [];
    const restart = () => {
      for (const start of restarts.splice(0)) start();
    };
    on.world.schedule(afterMs, 'power while paused', () => {
      if (isOver) return;
      restarts = on.cluster.nodes.filter((other) => other !== frozen).map((other) => on.kill(other, 'power'));
      on.world.schedule(downMs, 'power is back', restart);
    });
    return () => {
      isOver = true;
      restart();
      if (frozen.machine.paused) frozen.machine.resume();
    };
  },
});

interface ClockJump {
  readonly target: Target;
  readonly offsetMs: number;
  /** Leaves earlier jumps in place, so that a majority can be wrong, or no two clocks agree. */
  readonly keepsOthers?: boolean;
}

/**
 * Shifts a machine's wall clock by half an hour, which keeps any two clocks within the allowed timestamp
 * skew. By default, it corrects the other clocks.
 */
export const clockJump = faultKind({
  kind: 'clockJump',
  weight: 1,
  params: fc.record<ClockJump>({ target: aTarget, offsetMs: fc.constantFrom(-1_800_000, 1_800_000) }),
  inject: ({ target, offsetMs, keepsOthers }, { cluster, workloads, resolve }) => {
    // A recovered quorum has one voter, whose clock is a majority.
    if (!keepsOthers && (cluster.held.size > 0 || workloads.recorder.recoveries > 0)) return SKIPPED;
    cluster.clocks.jump(resolve(target).id, offsetMs, keepsOthers);
    return undefined;
  },
});

/** The clocks of one machine run fast or slow. */
export const clockDrift = faultKind({
  kind: 'clockDrift',
  weight: 1,
  params: fc.record({ target: aTarget, rate: fc.constantFrom<number[]>(0.9, 1.1) }),
  inject: ({ target, rate }, on) => {
    const { machine } = on.resolve(target);
    const drift = (to: number) => {
      on.cluster.clocks.measure();
      machine.drift(to);
    };
    drift(rate);
    return () => drift(1);
  },
});

/**
 * Stops or kills one old node and restarts it with the newest protocol version. In a run with this fault, all
 * nodes start at the oldest version.
 */
export const upgrade = faultKind({
  kind: 'upgrade',
  weight: 3,
  params: fc.record({ how: fc.constantFrom('stop', 'process', 'power') }),
  inject: ({ how }, on) => {
    const old = on.cluster.nodes.filter(({ config }) => config.catalogueVersion !== undefined);
    if (old.length === 0) return SKIPPED;
    const member = on.random.pick(old);
    const { incarnation } = member.machine;
    member.config = {};
    if (how === 'stop') on.cluster.stop(member);
    else on.cluster.kill(member, how);
    return () => {
      // The node may still be shutting down, or another fault may have killed or restarted it.
      if (member.machine.running && member.machine.incarnation === incarnation)
        on.cluster.kill(member, 'process');
      if (!member.machine.running) on.cluster.start(member);
    };
  },
});
