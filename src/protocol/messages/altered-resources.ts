import type { Rejection } from '../api.ts';
import { array, int8, int16, int32, string, struct } from '../schema.ts';

/** The response to both requests that change configs: each resource has an error of its own. */
export const alteredResources = () =>
  struct({
    throttleTimeMs: int32(),
    responses: array(
      struct({
        errorCode: int16(),
        errorMessage: string().nullable(),
        resourceType: int8(),
        resourceName: string(),
      }),
    ),
  });

interface Resource {
  readonly resourceType: number;
  readonly resourceName: string;
}

export const refuseResources = (
  { resources }: { readonly resources: readonly Resource[] },
  { code, message }: Rejection,
) => ({
  throttleTimeMs: 0,
  responses: resources.map(({ resourceType, resourceName }) => ({
    errorCode: code,
    errorMessage: message,
    resourceType,
    resourceName,
  })),
});
