import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import type { Api } from '../../src/core/protocol/api.ts';
import { ERROR_CODE } from '../../src/core/protocol/errors/errors.ts';
import {
  CreateTopics,
  type CreateTopicsRequest,
  type CreateTopicsResponse,
} from '../../src/core/protocol/messages/create-topics.ts';
import { DeleteTopics, type DeleteTopicsResponse } from '../../src/core/protocol/messages/delete-topics.ts';
import type { OdradekNode } from '../../src/node/odradek-node.ts';
import type { ClusterNode } from '../cluster/sim-cluster.ts';
import type { ImageWatch } from './image-watch.ts';
import type { Invariant } from './invariant.ts';
import { InvariantViolation } from './violation.ts';

/** Error codes that imply that the topic exists, and codes that imply that it does not. */
const THERE: ReadonlySet<number> = new Set([ERROR_CODE.NONE, ERROR_CODE.TOPIC_ALREADY_EXISTS]);
const GONE: ReadonlySet<number> = new Set([
  ERROR_CODE.NONE,
  ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION,
  ERROR_CODE.UNKNOWN_TOPIC_ID,
]);

/**
 * Checks that CreateTopics and DeleteTopics are linearizable, errors included. The state that a response
 * implies must have been the committed state at some point between request and response.
 */
export class TopicResponses implements Invariant {
  readonly #images: ImageWatch;
  readonly #guard: (check: () => void) => void;

  /** @param guard Runs a check and defers its error, which the node's code might otherwise catch. */
  constructor(images: ImageWatch, guard: (check: () => void) => void) {
    this.#images = images;
    this.#guard = guard;
  }

  attach({ id }: ClusterNode, { controller }: OdradekNode): void {
    const handle = controller.handle.bind(controller);
    controller.handle = <Request, Response>(api: Api<Request, Response>, request: Request, ...rest: []) => {
      const { index } = this.#images.image;
      const result = handle(api, request, ...rest);
      if (api.key !== CreateTopics.key && api.key !== DeleteTopics.key) return result;
      return result.then((response) => {
        this.#guard(() => {
          const images = this.#images.since(index);
          if (api.key === DeleteTopics.key) checkDeleted(id, images, response as DeleteTopicsResponse);
          else if (!(request as CreateTopicsRequest).validateOnly)
            checkCreated(id, images, response as CreateTopicsResponse);
        });
        return response;
      });
    };
  }
}

function checkCreated(
  nodeId: number,
  images: readonly MetadataImage[],
  response: CreateTopicsResponse,
): void {
  for (const { name, errorCode } of response.topics) {
    if (!THERE.has(errorCode) || images.some((image) => image.topicByName(name))) continue;
    fail(nodeId, `${name} is there`, errorCode, images);
  }
}

function checkDeleted(
  nodeId: number,
  images: readonly MetadataImage[],
  response: DeleteTopicsResponse,
): void {
  for (const { name, topicId, errorCode } of response.responses) {
    const find = (image: MetadataImage) =>
      name === null ? image.topics.get(topicId) : image.topicByName(name);
    if (!GONE.has(errorCode) || images.some((image) => !find(image))) continue;
    fail(nodeId, `${name ?? topicId} is gone`, errorCode, images);
  }
}

function fail(nodeId: number, what: string, errorCode: number, images: readonly MetadataImage[]): never {
  const entries = `entries ${images[0]?.index} to ${images.at(-1)?.index}`;
  throw new InvariantViolation(
    'response reflects uncommitted state',
    `node ${nodeId} says by error code ${errorCode} that ${what}, which no image of ${entries} has`,
  );
}
