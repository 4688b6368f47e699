/** Keeps the secret of a token out of logs and messages. Operators paste whole tokens where an ID belongs, and programs put them into URLs. */

/** A secret that is cut off or too long is still a secret. */
const ACCESS_TOKEN = /(quorate_[\da-f]{12}_)[\w-]{8,}/gi
/** The signature is the secret of a JSON Web Token. */
const WEB_TOKEN = /(?<![\w-])(eyJ[\w-]+\.[\w-]+\.)[\w-]{8,}/g
/** The characters of a token as a URL may escape them, also repeatedly. */
const ESCAPED = /%(?:25)*(2[de]|3\d|[46][1-9a-f]|[57][\da]|5f)/gi

/** Replaces the secret of each token in a text by `***`. The ID stays. */
export function hideTokenSecrets(text: string): string {
  const plain = text.replaceAll(ESCAPED, (_escape, hex: string) => String.fromCodePoint(Number.parseInt(hex, 16)))
  const hidden = plain.replaceAll(ACCESS_TOKEN, '$1***').replaceAll(WEB_TOKEN, '$1***')
  return hidden === plain ? text : hidden
}

/** The ID of an access token, from its ID or its whole text. */
export const accessTokenId = (idOrText: string): string => /^\s*quorate_([\da-f]{12})_/.exec(idOrText)?.[1] ?? idOrText
