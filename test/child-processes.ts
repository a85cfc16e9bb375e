/** A setup file that makes the Node.js processes of the tests cheaper. */

// Node.js reads these certificates at every start, which slows a short command. Only package
// managers need them, and get them back from `installerEnv`.
if (process.env.NODE_EXTRA_CA_CERTS) process.env.INSTALLER_CA_CERTS ??= process.env.NODE_EXTRA_CA_CERTS;
delete process.env.NODE_EXTRA_CA_CERTS;
