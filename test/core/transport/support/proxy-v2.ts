/** Builds a header of the PROXY protocol, version 2. By default it says PROXY, for TCP over IPv4. */
export const proxyV2 = (body: readonly number[], family = 0x11, command = 0x21): Buffer =>
  Buffer.from([...Buffer.from('\r\n\r\n\0\r\nQUIT\n'), command, family, 0, body.length, ...body]);
