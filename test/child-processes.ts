/** A setup file that makes the Node.js processes of the tests cheaper. */

// Node.js 20 parses these certificates at every start, which is a third of a short command's CPU time. Only package
// managers need them, and get them back from `installerEnv`.
if (process.env.NODE_EXTRA_CA_CERTS) process.env.INSTALLER_CA_CERTS ??= process.env.NODE_EXTRA_CA_CERTS;
delete process.env.NODE_EXTRA_CA_CERTS;

// The nodes of a local cluster inherit these options. On Node.js 20 a node optimizes its code early, which pays off
// only after more requests than most tests send. Until then it costs a third of the node's CPU time.
const OPTIMIZE_LATER = ['--ticks-before-optimization=50', '--max-bytecode-size-for-early-opt=0'];
if (process.versions.node.startsWith('20.'))
  process.execArgv.push(...OPTIMIZE_LATER.filter((option) => !process.execArgv.includes(option)));
