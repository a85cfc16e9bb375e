import type { Api } from '../../protocol/api.ts';
import { ERROR_CODE, errorFor } from '../../protocol/errors/errors.ts';
import { SaslAuthenticate } from '../../protocol/messages/sasl-authenticate.ts';
import { SaslHandshake } from '../../protocol/messages/sasl-handshake.ts';

export type SendRequest = <Request, Response>(
  api: Api<Request, Response>,
  request: Request,
) => Promise<Response>;

/**
 * Authenticates a connection before other requests are sent. `serves` reports whether the server supports an
 * API. Resolves to the session lifetime in milliseconds (KIP-368), or 0 if it is unlimited.
 */
export type ClientAuthenticator = (call: SendRequest, serves: (apiKey: number) => boolean) => Promise<number>;

/** Provides credentials that may take long to obtain, such as tokens. */
export interface CredentialSource {
  /**
   * Resolves with the authenticator for one SASL exchange, or rejects within a time limit. After an error that is
   * `retriable`, an open connection continues with its current credentials.
   */
  obtain(): Promise<ClientAuthenticator>;
  /** The connections that use the source. `renew` reauthenticates one of them now. */
  readonly sessions: Set<{ renew(): Promise<void> }>;
}

/** How a client authenticates its connections. */
export type Login = ClientAuthenticator | CredentialSource;

interface SaslOptions {
  readonly mechanism: string;
  /** Starts a SASL exchange. The generator yields client messages and receives the server's responses. */
  messages(): Generator<Uint8Array, void, Uint8Array> | AsyncGenerator<Uint8Array, void, Uint8Array>;
  /** Continues unauthenticated if the server does not support the mechanism. */
  readonly isOptional?: boolean;
  /** Saves a round trip by sending the first message with SaslHandshake. That message must contain no secret. */
  readonly isPipelined?: boolean;
}

/**
 * Returns a function that authenticates with a SASL mechanism. It rejects with a KafkaError if the server
 * rejects the client, and with a ProtocolError if the server fails mutual authentication.
 */
export function saslAuthenticator({
  mechanism,
  messages,
  isOptional = false,
  isPipelined = false,
}: SaslOptions): ClientAuthenticator {
  return async (call, serves) => {
    if (isOptional && !serves(SaslHandshake.key)) return 0;
    const login = messages();
    const send = async (challenge?: Uint8Array) => {
      const step = await (challenge ? login.next(challenge) : login.next());
      return step.done ? undefined : call(SaslAuthenticate, { authBytes: step.value });
    };
    const handshake = call(SaslHandshake, { mechanism });
    const first = isPipelined ? send() : undefined;
    // If both fail, the error of the handshake is the cause.
    first?.catch(() => {});
    const { errorCode, mechanisms } = await handshake;
    if (errorCode === ERROR_CODE.UNSUPPORTED_SASL_MECHANISM && isOptional) return 0;
    if (errorCode !== ERROR_CODE.NONE)
      throw errorFor(
        errorCode,
        `the server does not support ${mechanism}${mechanisms.length > 0 ? `; use one of: ${mechanisms.join(', ')}` : ''}`,
      );
    let lifetimeMs = 0;
    for (let response = await (first ?? send()); response; response = await send(response.authBytes)) {
      if (response.errorCode !== ERROR_CODE.NONE) throw errorFor(response.errorCode, response.errorMessage);
      lifetimeMs = response.sessionLifetimeMs;
    }
    return lifetimeMs;
  };
}
