import type { HttpRequest, HttpResponse } from '../platform/ports.ts';

/** The request as passed to a route handler. */
export interface HttpCall extends Pick<HttpRequest, 'headers' | 'remote' | 'isEncrypted'> {
  /** The decoded path parameters. */
  readonly params: Readonly<Record<string, string>>;
  readonly query: URLSearchParams;
  /** The request body. It is empty unless the route sets `bodyBytesMax`. */
  readonly body: Uint8Array;
}

export interface HttpRoute {
  /** A `GET` route also handles HEAD. */
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  /** A path pattern, such as `/subjects/:subject/versions`. */
  readonly path: string;
  /** The maximum body size. If omitted, the body is not read. */
  readonly bodyBytesMax?: number;
  /** Handles a request. If it throws, the listener logs the error and responds with 500. */
  handle(call: HttpCall): HttpResponse | Promise<HttpResponse>;
}

interface KnownRoute {
  readonly route: HttpRoute;
  readonly pattern: readonly string[];
}

const NO_BODY = new Uint8Array(0);

type HttpHandler = (request: HttpRequest) => Promise<HttpResponse>;

/** Dispatches HTTP requests to routes. If several routes match, the one added first wins. */
export class HttpRouter {
  readonly #routes: KnownRoute[] = [];
  readonly #mounted = new Map<string, HttpHandler>();

  add(...routes: readonly HttpRoute[]): void {
    for (const route of routes) this.#routes.push({ route, pattern: route.path.split('/') });
  }

  /** Delegates all paths under `/<segment>` to a handler, with that prefix removed. */
  mount(segment: string, handler: HttpHandler): void {
    this.#mounted.set(segment, handler);
  }

  async handle(request: HttpRequest): Promise<HttpResponse> {
    const { method, url, headers, remote, isEncrypted, readBody } = request;
    const [, segment = '', rest = ''] = /^\/([^/?]*)(.*)$/s.exec(url) ?? [];
    const mounted = this.#mounted.get(segment);
    if (mounted) return mounted({ ...request, url: rest.startsWith('/') ? rest : `/${rest}` });
    const [path = ''] = url.split('?', 1);
    const segments = segmentsOf(path);
    if (!segments) return { status: 400, body: 'the path is not percent-encoded UTF-8\n' };
    const matching = this.#routes.filter(({ pattern }) => matches(pattern, segments));
    if (matching.length === 0) return { status: 404, body: 'not found\n' };
    const requestedMethod = method === 'HEAD' ? 'GET' : method;
    const found = matching.find(({ route }) => route.method === requestedMethod);
    if (!found) return notAllowed(matching.map(({ route }) => route.method));
    const { route, pattern } = found;
    const params = paramsOf(pattern, segments);
    const { bodyBytesMax } = route;
    const body = bodyBytesMax === undefined ? NO_BODY : await readBody(bodyBytesMax);
    if (body === 413) return { status: 413, body: `the body is larger than ${bodyBytesMax} bytes\n` };
    if (body === 408) return { status: 408, body: 'the body did not arrive in time\n' };
    const query = new URLSearchParams(url.slice(path.length));
    return route.handle({ params, query, headers, remote, isEncrypted, body });
  }
}

/** A 405 response must list the allowed methods (RFC 9110, section 15.5.6). */
function notAllowed(methods: readonly string[]): HttpResponse {
  const unique = [...new Set(methods)];
  const allow = unique.flatMap((each) => (each === 'GET' ? ['GET', 'HEAD'] : [each])).join(', ');
  return { status: 405, body: `only ${unique.join(' or ')} is allowed\n`, headers: { allow } };
}

/**
 * Splits a path and then decodes each segment, so `%2F` is not a separator. Returns undefined if the encoding
 * is invalid.
 */
function segmentsOf(path: string): string[] | undefined {
  try {
    return path.split('/').map(decodeURIComponent);
  } catch {
    return undefined;
  }
}

/** Returns the decoded parameters of a path, or undefined unless it matches the segments of a pattern. */
export function matchPath(pattern: readonly string[], path: string): HttpCall['params'] | undefined {
  const segments = segmentsOf(path);
  return segments && matches(pattern, segments) ? paramsOf(pattern, segments) : undefined;
}

/** Matches a path against a pattern. A parameter matches any non-empty segment. */
function matches(pattern: readonly string[], segments: readonly string[]): boolean {
  if (pattern.length !== segments.length) return false;
  return pattern.every((name, at) => name === segments[at] || (isParam(name) && segments[at] !== ''));
}

const paramsOf = (pattern: readonly string[], segments: readonly string[]): HttpCall['params'] =>
  Object.fromEntries(
    pattern.flatMap((name, at) => (isParam(name) ? [[name.slice(1), segments[at] ?? '']] : [])),
  );

const isParam = (name: string): boolean => name.startsWith(':');
