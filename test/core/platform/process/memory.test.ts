import { afterEach, expect, test, vi } from 'vitest';
import { nodeMemory } from '../../../../src/core/platform/process/memory.ts';

const GIB = 2 ** 30;
const NO_V1_LIMIT = '9223372036854771712';
const files = vi.hoisted(() => new Map<string, string | number>());

vi.mock('node:os', () => ({ totalmem: () => 24 * 2 ** 30 }));
vi.mock('node:fs', () => ({
  readFileSync(path: string) {
    if (!files.has(path)) throw new Error('ENOENT');
    return `${files.get(path)}\n`;
  },
}));

afterEach(() => {
  files.clear();
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});

/** @param reportedGiB what Node.js reports: the lowest of the hard and soft limits of the process's own cgroup */
function memoryGiB(groups: string, tree: Record<string, string | number>, reportedGiB = 0): number {
  files.set('/proc/self/cgroup', groups);
  for (const [path, value] of Object.entries(tree)) files.set(`/sys/fs/cgroup/${path}`, value);
  vi.spyOn(process, 'constrainedMemory').mockReturnValue(reportedGiB * GIB);
  return nodeMemory().memoryBytes / GIB;
}

test.each(['memory.max', 'memory.high'])('the lowest %s of a cgroup and its parents applies', (file) => {
  const tree = { 'a/b/c/memory.max': 'max', [`a/b/${file}`]: GIB, 'a/memory.max': 2 * GIB };
  expect(memoryGiB('0::/a/b/c', tree)).toBe(1);
});

test('a container sees its own cgroup as the root', () => {
  expect(memoryGiB('0::/', { 'memory.max': 2 * GIB, 'memory.high': 'max' }, 2)).toBe(2);
});

test('cgroup v1 reports the limit of a parent that the container cannot see', () => {
  const tree = {
    'memory/memory.limit_in_bytes': NO_V1_LIMIT,
    'memory/memory.stat': `cache 0\nhierarchical_memory_limit ${GIB}\nhierarchical_memsw_limit 1`,
  };
  expect(memoryGiB('5:cpu:/other\n4:memory:/ecs/task/container\n0::/', tree)).toBe(1);
});

test.each([
  [4 * GIB, 4],
  [NO_V1_LIMIT, 24],
])('a reservation of cgroup v1 is no limit', (limit, expected) => {
  const tree = { 'memory/a/memory.limit_in_bytes': limit, 'memory/a/memory.soft_limit_in_bytes': GIB / 4 };
  expect(memoryGiB('4:hugetlb,memory:/a', tree, 0.25)).toBe(expected);
});

test('without the files, the figure of Node.js or of the machine applies', () => {
  expect([memoryGiB('', {}, 3), memoryGiB('0::/', {})]).toEqual([3, 24]);
});

test('the stated memory cannot exceed a visible limit', () => {
  vi.stubEnv('ODRADEK_MEMORY_MIB', '2048');
  expect([memoryGiB('0::/', {}), memoryGiB('0::/', { 'memory.max': GIB })]).toEqual([2, 1]);
});
