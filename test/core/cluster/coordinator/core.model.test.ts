import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { runs } from '../../../runs.ts';
import { GroupWorld, type WorldMember } from './group-world.ts';

const MEMBERS_MAX = 6;
const TOPICS = ['a', 'b'];
const STATIC_NAMES = ['one', 'two'];

/** The weighted steps of the simulation. `pick` selects the target of a step. */
const STEPS: readonly (readonly [weight: number, step: (world: GroupWorld, pick: number) => void])[] = [
  [6, (world, pick) => world.advance(50 + (pick % 400))],
  [1, (world, pick) => world.advance(pick % 7_000)],
  [2, (world, pick) => void (alive(world).length < MEMBERS_MAX && world.addMember(topicsOf(pick)))],
  [
    1,
    (world, pick) =>
      void (alive(world).length < MEMBERS_MAX && world.addMember(topicsOf(pick), nameOf(pick))),
  ],
  [8, (world, pick) => on(world, pick, (member) => world.heartbeat(member))],
  [8, (world, pick) => world.deliverRequest(pick)],
  [8, (world) => world.commit(Number.POSITIVE_INFINITY)],
  [2, (world, pick) => world.commit(1 + (pick % 3))],
  [8, (world, pick) => world.deliverResponse(pick)],
  [2, (world, pick) => on(world, pick, (member) => world.timeOut(member))],
  [3, (world, pick) => on(world, pick, (member) => world.finishRelease(member))],
  [1, (world, pick) => on(world, pick, (member) => world.crash(member))],
  [1, (world, pick) => on(world, pick, (member) => world.leave(member))],
  [1, (world) => world.failover()],
  [1, (world, pick) => world.setTopic(TOPICS[pick % 2] ?? 'a', 1 + (pick % 7))],
  [1, (world, pick) => void (pick % 3 === 0 && world.deleteTopic(TOPICS[pick % 2] ?? 'a'))],
  [1, (world, pick) => on(world, pick, (member) => world.subscribe(member, topicsOf(pick >> 3)))],
  [3, (world, pick) => on(world, pick, (member) => world.sendCommit(member))],
  [3, (world, pick) => world.deliverCommit(pick)],
  [3, (world, pick) => roundTrip(world, pick)],
];

const WEIGHTED_STEPS = STEPS.flatMap(([weight, step]) => Array.from({ length: weight }, () => step));

function topicsOf(pick: number): string[] {
  return pick % 4 === 3 ? ['a'] : [...TOPICS];
}

const nameOf = (pick: number) => STATIC_NAMES[pick % STATIC_NAMES.length] ?? null;

const alive = (world: GroupWorld) => world.members.filter((member) => member.alive);

function on(world: GroupWorld, pick: number, act: (member: WorldMember) => void): void {
  const members = alive(world);
  const member = members[pick % Math.max(1, members.length)];
  if (member) act(member);
}

/** Completes a heartbeat round trip without faults, so that random runs make progress. */
function roundTrip(world: GroupWorld, pick: number): void {
  on(world, pick, (member) => {
    world.finishRelease(member);
    world.heartbeat(member);
    world.deliverRequest(world.requests.length - 1);
    world.commit(Number.POSITIVE_INFINITY);
    world.deliverResponse(world.responses.length - 1);
  });
}

const script = fc.array(fc.tuple(fc.nat(WEIGHTED_STEPS.length - 1), fc.nat(10_000)), {
  minLength: 20,
  maxLength: 300,
});

function run(steps: readonly (readonly [number, number])[]): GroupWorld {
  const world = new GroupWorld();
  world.addMember([...TOPICS]);
  world.addMember([...TOPICS], nameOf(0));
  world.setTopic('a', 5);
  world.setTopic('b', 3);
  world.commit(2);
  for (const [kind, pick] of steps) {
    WEIGHTED_STEPS[kind]?.(world, pick);
    world.checkOwnership();
  }
  return world;
}

describe('GroupCoordinatorCore under random faults', () => {
  it('never lets two members consume one partition or a committed offset decrease', async () => {
    await fc.assert(
      fc.property(script, (steps) => void run(steps)),
      { numRuns: runs(2000) },
    );
  });

  it('converges to a complete, balanced assignment and stops writing once the faults end', async () => {
    await fc.assert(
      fc.property(script, (steps) => {
        const world = run(steps);
        world.settle(20_000);
        expect(world.unsettled()).toBeUndefined();
        const before = world.recordsWritten;
        world.settle(5_000);
        expect(world.recordsWritten).toBe(before);
        expect(world.unsettled()).toBeUndefined();
      }),
      { numRuns: runs(300) },
    );
  });
});
