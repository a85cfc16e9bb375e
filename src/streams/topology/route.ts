/** The topics that records pass on their way to an operator, upstream first. */
export type Route = readonly { readonly topic: string; readonly isRemote: boolean }[];
