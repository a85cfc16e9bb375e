/** A temporary single-node OpenSearch or Elasticsearch server on a free local port. */
import { elasticsearchClassPath, hasJava, openSearchClassPath } from '../compat/kafka-jars.ts';
import { JavaServer } from './java.ts';

/** Whether OpenSearch can be run: its jars come from Maven Central. */
export const hasOpenSearch = hasJava;

export class OpenSearch extends JavaServer {
  /**
   * Resolves once the server is ready. `settings` are `opensearch.yml` settings, and `java` holds JVM
   * options.
   */
  static async start(
    settings: Readonly<Record<string, string>> = {},
    java: readonly string[] = [],
  ): Promise<OpenSearch> {
    const args = Object.entries(settings).flat();
    const program = 'test/counterparts/opensearch/Server.java';
    return new OpenSearch(await JavaServer.launch(openSearchClassPath(), program, args, java));
  }

  /** Starts Elasticsearch 7.17 instead. Its jars in Maven Central have no data streams. */
  static async startElasticsearch(settings: Readonly<Record<string, string>>): Promise<OpenSearch> {
    const program = 'test/counterparts/elasticsearch/Server.java';
    return new OpenSearch(
      await JavaServer.launch(elasticsearchClassPath(), program, Object.entries(settings).flat()),
    );
  }

  /**
   * Sends a JSON request and returns the response.
   * @throws Error if the request is rejected.
   */
  async request(method: string, path: string, body?: unknown): Promise<unknown> {
    const response = await fetch(`${this.url}/${path}`, {
      method,
      headers: { 'content-type': 'application/json' },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path}: ${text}`);
    return JSON.parse(text);
  }
}
