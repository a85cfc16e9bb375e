/** The remedies for a server certificate that Node.js rejects. Browsers do not reveal the cause, and never load this file. */

const TRUST =
  "Trust the CA that signed the node's certificate: set NODE_EXTRA_CA_CERTS to the path of its PEM file. A program that sets the option tls.ca must list the CA there.";

/** Keyed by the `code` of the socket's error. */
export const CERTIFICATE_ADVICE: Readonly<Record<string, string>> = {
  DEPTH_ZERO_SELF_SIGNED_CERT: TRUST,
  SELF_SIGNED_CERT_IN_CHAIN: TRUST,
  UNABLE_TO_GET_ISSUER_CERT: TRUST,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: TRUST,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: TRUST,
  // Another CA with the same name is trusted.
  CERT_SIGNATURE_FAILURE: TRUST,
  ERR_TLS_CERT_ALTNAME_INVALID:
    "Connect with a host name that the node's certificate lists, or issue a certificate that includes this name.",
  CERT_HAS_EXPIRED: "Renew the node's certificate, or its CA if that has expired.",
  CERT_NOT_YET_VALID: "Check this machine's clock, and the start date of the node's certificate.",
};
