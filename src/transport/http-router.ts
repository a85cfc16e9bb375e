import type { HttpRequest, HttpResponse } from '../platform/ports.ts';

/** A request as a route gets it. */
export interface HttpCall extends Pick<HttpRequest, 'headers' | 'remote' | 'isEncrypted'> {
  /** The decoded segments of the path that stand for the parameters of the route. */
  readonly params: Readonly<Record<string, string>>;
  readonly query: URLSearchParams;
  /** Empty unless the route has `bodyBytesMax`. */
  readonly body: Uint8Array;
}

export interface HttpRoute {
  /** `GET` answers HEAD, too. */
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  /** Segments, some of them parameters: `/subjects/:subject/versions`. */
  readonly path: string;
  /** The largest body that is read. Without it, no body is. */
  readonly bodyBytesMax?: number;
  /** Answers a request. The listener answers a thrown error with 500, and logs it. */
  answer(call: HttpCall): HttpResponse | Promise<HttpResponse>;
}

interface KnownRoute {
  readonly route: HttpRoute;
  readonly pattern: readonly string[];
}

const NO_BODY = new Uint8Array(0);

type AnswerAll = (request: HttpRequest) => Promise<HttpResponse>;

/** Finds the route of an HTTP request. Where several fit, the one that was added first answers. */
export class HttpRouter {
  readonly #routes: KnownRoute[] = [];
  readonly #mounted = new Map<string, AnswerAll>();

  add(...routes: readonly HttpRoute[]): void {
    for (const route of routes) this.#routes.push({ route, pattern: route.path.split('/') });
  }

  /** Leaves all paths that begin with a segment to `answer`, which does not see that one: `/registry/subjects`. */
  mount(segment: string, answer: AnswerAll): void {
    this.#mounted.set(segment, answer);
  }

  async answer(request: HttpRequest): Promise<HttpResponse> {
    const { method, url, headers, remote, isEncrypted, readBody } = request;
    const [, segment = '', rest = ''] = /^\/([^/?]*)(.*)$/s.exec(url) ?? [];
    const mounted = this.#mounted.get(segment);
    if (mounted) return mounted({ ...request, url: rest.startsWith('/') ? rest : `/${rest}` });
    const [path = ''] = url.split('?', 1);
    const segments = segmentsOf(path);
    if (!segments) return { status: 400, body: 'the path is not percent-encoded UTF-8\n' };
    const fitting = this.#routes.filter(({ pattern }) => fits(pattern, segments));
    if (fitting.length === 0) return { status: 404, body: 'not found\n' };
    const asked = method === 'HEAD' ? 'GET' : method;
    const found = fitting.find(({ route }) => route.method === asked);
    if (!found) return notAllowed(fitting.map(({ route }) => route.method));
    const { route, pattern } = found;
    const params = paramsOf(pattern, segments);
    const { bodyBytesMax } = route;
    const body = bodyBytesMax === undefined ? NO_BODY : await readBody(bodyBytesMax);
    if (body === 413) return { status: 413, body: `the body is larger than ${bodyBytesMax} bytes\n` };
    if (body === 408) return { status: 408, body: 'the body did not arrive in time\n' };
    const query = new URLSearchParams(url.slice(path.length));
    return route.answer({ params, query, headers, remote, isEncrypted, body });
  }
}

/** RFC 9110, section 15.5.6: the answer has to say which methods there are. */
function notAllowed(methods: readonly string[]): HttpResponse {
  const unique = [...new Set(methods)];
  const allow = unique.flatMap((each) => (each === 'GET' ? ['GET', 'HEAD'] : [each])).join(', ');
  return { status: 405, body: `only ${unique.join(' or ')} is answered\n`, headers: { allow } };
}

/** The decoded segments of a path; undefined when it is badly encoded. An encoded slash separates nothing. */
function segmentsOf(path: string): string[] | undefined {
  try {
    return path.split('/').map(decodeURIComponent);
  } catch {
    return undefined;
  }
}

/** A parameter is never empty. */
function fits(pattern: readonly string[], segments: readonly string[]): boolean {
  if (pattern.length !== segments.length) return false;
  return pattern.every((name, at) => name === segments[at] || (isParam(name) && segments[at] !== ''));
}

const paramsOf = (pattern: readonly string[], segments: readonly string[]): HttpCall['params'] =>
  Object.fromEntries(
    pattern.flatMap((name, at) => (isParam(name) ? [[name.slice(1), segments[at] ?? '']] : [])),
  );

const isParam = (name: string): boolean => name.startsWith(':');
