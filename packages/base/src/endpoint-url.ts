/** Reads the address of an HTTP service, as an operator writes it in a key or a variable. */

/**
 * @param text - a URL, or a host for HTTPS
 * @param name - of the key or variable, for the message
 * @throws {RangeError}
 */
export function endpointUrl(text: string, name: string): string {
  const url = URL.parse(text.includes('://') ? text : `https://${text}`)
  if (url === null || !/^https?:$/.test(url.protocol) || url.username !== '' || url.password !== '')
    throw new RangeError(`${name} must be an http or https address without a user and password`)
  return url.href
}
