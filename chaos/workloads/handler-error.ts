/**
 * Gives a handler's error a fixed stack. A worker sends the stack to the cluster, and a real one depends on the
 * checkout's path and on what V8 has optimized, which would change the size and timing of the message.
 */
export const withFixedStack = (error: Error): Error =>
  Object.assign(error, { stack: `${error.name}: ${error.message}\n    at handler (worker.js:1:1)` });
