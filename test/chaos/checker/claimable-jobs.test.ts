import { expect, test } from 'vitest';
import {
  type ClaimHistory,
  checkClaimableJobs,
  type FinalQueue,
  type NumberedEvent,
} from '../../../chaos/checker/claimable-jobs.ts';

const attempt = (number: number, ...openChildren: string[]) => ({ attempt: number, openChildren });
const HISTORY: ClaimHistory = {
  name: 'job',
  queue: 'q',
  id: '1',
  children: [],
  isAcknowledged: true,
  claims: [attempt(1), attempt(2)],
  completions: [2],
};
const JOB = { id: '1', name: 'job', state: 'completed', starts: 2, result: '2' } as const;
const EVENTS = ['added', 'waiting', 'active', 'waiting', 'stalled', 'active', 'completed'].map(
  (name, at): NumberedEvent => [at + 1, [name, '1']],
);

test.each<[string | undefined, Partial<ClaimHistory>, Partial<FinalQueue>]>([
  [undefined, {}, {}],
  [undefined, { isAcknowledged: false, claims: [], completions: [] }, { jobs: [] }],
  ['claimable job lost', { claims: [], completions: [] }, { jobs: [] }],
  ['claimable job lost', { id: '2' }, {}],
  ['claimable job added twice', {}, { jobs: [JOB, { ...JOB, id: '2' }] }],
  ['claim lost', { claims: [attempt(2), attempt(2)] }, {}],
  ['claimable job finished twice', { completions: [1, 2] }, {}],
  ['claimable job finished twice', {}, { jobs: [{ ...JOB, result: '1' }] }],
  ['parent before its children', { claims: [attempt(2, 'child')] }, {}],
  ['wrong job events', {}, { events: EVENTS.slice(0, -1), followed: [] }],
  ['wrong job events', {}, { followed: EVENTS.slice(1) }],
  ['wrong job events', {}, { events: EVENTS.map(([, event]) => [1, event]), followed: [] }],
])('case %# violates the rule %s', (rule, history, queue) => {
  const final = { queue: 'q', jobs: [JOB], events: EVENTS, followed: EVENTS.slice(0, 3), ...queue };
  expect(checkClaimableJobs([{ ...HISTORY, ...history }], [final])?.[0]).toBe(rule);
});
