/**
 * Makes a Node.js process on Linux follow the rules of the system in SIMULATED_SYSTEM, `darwin` or `win32`. It is
 * preloaded with `--require`, so the real programs run on it unchanged.
 *
 * Both systems lack /proc and lock a file when it is opened. The Windows rules are those of NTFS under libuv before 1.49:
 * - A directory that contains an open file cannot be renamed or removed, and an open file cannot be replaced.
 * - A file that is deleted while open keeps its name until it is closed, and the name cannot be used meanwhile.
 * - A directory cannot be synced, and some characters cannot appear in names.
 * - A process that is sent a signal is terminated, and only four signals exist.
 */
const { spawnSync } = require('node:child_process');
const fs = require('node:fs');
const { syncBuiltinESMExports } = require('node:module');
const { basename, resolve } = require('node:path');

const { closeSync, lstatSync, readdirSync, readlinkSync } = fs;
const system = process.env.SIMULATED_SYSTEM;
const isWindows = system === 'win32';
const EXCLUSIVE = isWindows ? 0x10000000 : 0x20;
const SHARED = isWindows ? 0 : 0x10;
const DELETED = ' (deleted)';

function fail(code, path) {
  throw Object.assign(new Error(`${code}: ${system} rejects this call on ${path}`), { code });
}

/** Passes the function's arguments through `change`, which may throw. */
function intercept(owner, name, change) {
  const original = owner[name];
  const call = (...args) => original(...(change(...args) ?? args));
  owner[name] = owner === fs.promises ? async (...args) => call(...args) : call;
}

const withoutProc = (path, ...rest) => [String(path).startsWith('/proc/') ? `/no${path}` : path, ...rest];
for (const name of ['existsSync', 'readFileSync', 'openSync']) intercept(fs, name, withoutProc);
for (const name of ['open', 'readFile', 'statfs']) intercept(fs.promises, name, withoutProc);

const { openSync } = fs;
fs.openSync = (path, flags, mode) => {
  if (typeof flags !== 'number') return openSync(path, flags, mode);
  const descriptor = openSync(path, flags & ~(EXCLUSIVE | SHARED), mode);
  if (!isWindows && !(flags & (EXCLUSIVE | SHARED))) return descriptor;
  // The lock belongs to the open file, so it outlives the flock program.
  const waits = !isWindows && !(flags & fs.constants.O_NONBLOCK);
  const args = [flags & EXCLUSIVE ? '--exclusive' : '--shared', ...(waits ? [] : ['--nonblock']), '3'];
  if (spawnSync('flock', args, { stdio: ['ignore', 'ignore', 'inherit', descriptor] }).status === 0)
    return descriptor;
  closeSync(descriptor);
  return fail(isWindows ? 'EBUSY' : 'EAGAIN', path);
};

/** The paths that any thread of this process has open. */
const openPaths = () =>
  readdirSync('/proc/self/fd').flatMap((descriptor) => {
    try {
      return [readlinkSync(`/proc/self/fd/${descriptor}`)];
    } catch {
      return []; // It was closed after the listing.
    }
  });

function checkName(path) {
  if (/[<>:"|?*]|[. ]$/.test(basename(resolve(path)))) fail('ENOENT', path);
  if (openPaths().includes(resolve(path) + DELETED)) fail('EPERM', path);
}

function checkNothingOpenIn(path, code) {
  if (openPaths().some((each) => each.startsWith(`${resolve(path)}/`))) fail(code, path);
}

function followWindows() {
  const rules = {
    mkdir: checkName,
    rm: (path) => checkNothingOpenIn(path, 'ENOTEMPTY'),
    rename(from, to) {
      checkName(to);
      checkNothingOpenIn(from, 'EPERM');
      if (openPaths().includes(resolve(to))) fail('EPERM', from);
    },
  };
  for (const [name, rule] of Object.entries(rules)) {
    intercept(fs, `${name}Sync`, rule);
    intercept(fs.promises, name, rule);
  }
  const { open } = fs.promises;
  fs.promises.open = async (path, ...rest) => {
    checkName(path);
    const isDirectory = lstatSync(path, { throwIfNoEntry: false })?.isDirectory();
    const handle = await open(path, ...rest);
    if (isDirectory) handle.sync = async () => fail('EPERM', path);
    return handle;
  };
  intercept(process, 'kill', (pid, signal = 'SIGTERM') => {
    if (signal === 0) return undefined;
    if (![2, 3, 9, 15, 'SIGINT', 'SIGQUIT', 'SIGKILL', 'SIGTERM'].includes(signal)) fail('ENOSYS', pid);
    return [pid, 'SIGKILL'];
  });
}

if (isWindows) followWindows();
// These modules must see the real system when they load.
for (const name of ['node:net', 'node:os', 'node:tty', 'node:worker_threads']) require(name);
Object.defineProperty(process, 'platform', { value: system });
syncBuiltinESMExports();
