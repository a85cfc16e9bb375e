/** A page has one copy of the package, so the browser bundles save the bytes of the registrations. */
export function registerTwin(): void {}
