export default {
  // The sources are native ES modules and need no transform.
  transform: {},
  testEnvironment: 'node',
  // On a busy machine, starting a cluster can exceed the default of 5 seconds.
  testTimeout: 30_000,
};
