/** Reads the variables that functions have captured, through an inspector session within the process. It opens no port. */

import type { Runtime } from 'node:inspector';

/** Returns the variables of each scope around a function, from the innermost to the global one. */
export type ScopesOf = (closure: object) => Record<string, unknown>[];

const HOLDER = 'odradek.closures';

/** @throws Error if the runtime has no inspector, or does not permit its use */
export function withClosures<T>(action: (scopesOf: ScopesOf) => T): T {
  const session = new (process.getBuiltinModule('node:inspector').Session)();
  const holder: { value?: unknown } = {};
  // A session with its own thread responds before `post` returns.
  const post = (method: string, parameters: object) => {
    let response: object | undefined;
    session.post(method, parameters, (_, given) => {
      response = given;
    });
    if (!response || 'exceptionDetails' in response)
      throw new Error('the runtime does not show the variables of functions');
    return response as {
      result: Runtime.RemoteObject;
      internalProperties?: Runtime.InternalPropertyDescriptor[];
    };
  };
  session.connect();
  try {
    Reflect.set(globalThis, HOLDER, holder);
    const { objectId } = post('Runtime.evaluate', { expression: `globalThis['${HOLDER}']` }).result;
    const call = (functionDeclaration: string, ...values: object[]) =>
      post('Runtime.callFunctionOn', { objectId, functionDeclaration, arguments: values }).result;
    return action((closure) => {
      holder.value = closure;
      const remote = call('function () { return this.value }');
      const { internalProperties } = post('Runtime.getProperties', {
        objectId: remote.objectId,
        ownProperties: true,
      });
      const scopes = internalProperties?.find(({ name }) => name === '[[Scopes]]')?.value;
      call('function (scopes) { this.value = Array.from(scopes, (scope) => scope.object) }', {
        objectId: scopes?.objectId,
      });
      return holder.value as Record<string, unknown>[];
    });
  } finally {
    Reflect.deleteProperty(globalThis, HOLDER);
    session.disconnect();
  }
}
