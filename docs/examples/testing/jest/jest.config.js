export default {
  // The sources are native ES modules and need no transform.
  transform: {},
  testEnvironment: 'node',
};
