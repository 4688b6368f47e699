/**
 * Keeps the secret part of tokens out of logs and messages. This is needed because operators paste a whole token where
 * only its ID is expected, and programs put tokens into URLs.
 */

/**
 * Matches an access token, and captures the public part. The secret's length is not checked exactly, because a
 * truncated or overlong secret must be hidden too.
 */
const ACCESS_TOKEN = /(quorate_[\da-f]{12}_)[\w-]{8,}/gi
/** Matches a JSON Web Token, and captures everything before the signature, which is the secret part. */
const WEB_TOKEN = /(?<![\w-])(eyJ[\w-]+\.[\w-]+\.)[\w-]{8,}/g
/** Matches a percent-encoded character of a token, even if it was encoded more than once. */
const ESCAPED = /%(?:25)*(2[de]|3\d|[46][1-9a-f]|[57][\da]|5f)/gi

/** Replaces the secret of each token in a text by `***`. The ID stays. */
export function hideTokenSecrets(text: string): string {
  const plain = text.replaceAll(ESCAPED, (_escape, hex: string) => String.fromCodePoint(Number.parseInt(hex, 16)))
  const hidden = plain.replaceAll(ACCESS_TOKEN, '$1***').replaceAll(WEB_TOKEN, '$1***')
  return hidden === plain ? text : hidden
}

/** Returns the ID of an access token, given either the ID or the whole token. */
export const accessTokenId = (idOrText: string): string => /^\s*quorate_([\da-f]{12})_/.exec(idOrText)?.[1] ?? idOrText
