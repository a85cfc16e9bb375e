import type { HttpRequest, HttpResponse } from '../../platform/ports.ts';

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

interface KnownRoute<Route> {
  readonly route: Route;
  /** The segments of the route's path. */
  readonly pattern: readonly string[];
}

/** The route of a request, or else the methods that its path allows. Without any, the path is unknown. */
type Match<Route> =
  { readonly route: Route; readonly params: HttpCall['params'] } | { readonly allowed: string[] };

const NO_BODY = new Uint8Array(0);

type HttpHandler = (request: HttpRequest) => Promise<HttpResponse>;

/** Dispatches HTTP requests to routes. If several routes match, the one added first wins. */
export class HttpRouter {
  readonly #routes: KnownRoute<HttpRoute>[] = [];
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
    const match = matchRoute(this.#routes, method, path);
    if (!match) return { status: 400, body: 'the path is not percent-encoded UTF-8\n' };
    if ('allowed' in match)
      return match.allowed.length > 0 ? notAllowed(match.allowed) : { status: 404, body: 'not found\n' };
    const { route, params } = match;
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
  const allow = methods.flatMap((each) => (each === 'GET' ? ['GET', 'HEAD'] : [each])).join(', ');
  return { status: 405, body: `only ${methods.join(' or ')} is allowed\n`, headers: { allow } };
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

/** Finds the first route for a request. A GET route also serves HEAD. Returns undefined if the path is malformed. */
export function matchRoute<Route extends { readonly method: string }>(
  routes: readonly KnownRoute<Route>[],
  method: string,
  path: string,
): Match<Route> | undefined {
  const segments = segmentsOf(path);
  if (!segments) return undefined;
  const matching = routes.filter(({ pattern }) => matches(pattern, segments));
  const found = matching.find(({ route }) => route.method === (method === 'HEAD' ? 'GET' : method));
  if (found) return { route: found.route, params: paramsOf(found.pattern, segments) };
  return { allowed: [...new Set(matching.map(({ route }) => route.method))] };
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
