/**
 * Normalizes the string forms of a certificate subject (RFC 2253). An ACL must match in every form, or a DENY
 * rule could silently fail to apply.
 */

/**
 * Maps Java's names for subject attributes to OpenSSL's. Java writes most of these as an OID with a
 * hex-encoded DER value.
 */
const ATTRIBUTE_NAMES: Readonly<Record<string, string>> = {
  '1.2.840.113549.1.9.1': 'emailAddress',
  '2.5.4.4': 'SN',
  '2.5.4.5': 'serialNumber',
  '2.5.4.12': 'title',
  '2.5.4.13': 'description',
  '2.5.4.15': 'businessCategory',
  '2.5.4.17': 'postalCode',
  '2.5.4.42': 'GN',
  '2.5.4.43': 'initials',
  '2.5.4.44': 'generationQualifier',
  '2.5.4.46': 'dnQualifier',
  '2.5.4.65': 'pseudonym',
  '2.5.4.97': 'organizationIdentifier',
  STREET: 'street',
};

/** Matches one attribute of a certificate subject, up to the next unescaped separator. */
const ATTRIBUTE = /(?:\\.|[^\\,+])+/gs;
/**
 * Matches a hex-encoded DER string (UTF8String, PrintableString or IA5String), and captures the content after
 * its tag and length.
 */
const DER_STRING = /^#(?:0c|13|16)(?:[0-7][\da-f]|81[\da-f]{2})((?:[\da-f]{2})*)$/i;
const USER_PREFIX = 'User:';
const SPECIAL = /[,+"\\<>;]/g;

/**
 * Converts a subject or principal from the form that Java and Kafka use to Odradek's. Other names are
 * unchanged.
 */
export function fromJavaSpelling(name: string): string {
  if (!name.includes('=') || /^(User|Group)@/.test(name)) return name;
  const start = name.startsWith(USER_PREFIX) ? USER_PREFIX.length : 0;
  return (
    name.slice(0, start) +
    name.slice(start).replace(ATTRIBUTE, (attribute) => {
      const at = attribute.indexOf('=');
      if (at < 0) return attribute;
      const [type, value] = [attribute.slice(0, at), attribute.slice(at + 1)];
      const hex = DER_STRING.exec(value)?.[1];
      const text = hex === undefined ? withoutOptionalEscapes(value) : decoded(hex).replace(SPECIAL, '\\$&');
      return `${Object.hasOwn(ATTRIBUTE_NAMES, type) ? ATTRIBUTE_NAMES[type] : type}=${text}`;
    })
  );
}

/**
 * Removes unneeded escapes from an attribute value. Java escapes every `=` and `#`, but RFC 4514 requires
 * escaping only a leading `#`.
 */
const withoutOptionalEscapes = (value: string): string =>
  value.replace(/\\(.)/gs, (pair, character: string, at: number) =>
    character === '=' || (character === '#' && at > 0) ? character : pair,
  );

const decoded = (hex: string): string =>
  new TextDecoder().decode(Uint8Array.from(hex.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16)));

/**
 * Returns a certificate subject in the doubly escaped form used before feature level 10. Stored ACLs and
 * configs may still have that form.
 */
export const escapedTwice = (subject: string): string =>
  subject.replace(/\\.|\+/gs, (part) => (part === '+' ? ' \\+ ' : part.replace(SPECIAL, '\\$&')));
