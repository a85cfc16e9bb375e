/**
 * Node N listens on the base port + N. Its Kafka and schema registry ports are at fixed offsets from that
 * port. By default, the registry of node 1 is on the conventional port 8081.
 */
export const BASE_PORT = 7000;
export const KAFKA_PORT_OFFSET = 2090;
export const REGISTRY_PORT_OFFSET = 1080;
/** Pages on any local port. `*` would let any website that the developer visits connect. */
export const LOCAL_ORIGINS = ['http://localhost:*', 'http://127.0.0.1:*', 'http://[::1]:*'];
