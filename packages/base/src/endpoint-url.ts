/** Parses the address of an HTTP service that an operator has given in a configuration key or environment variable. */

/**
 * Validates the address and returns it as a full URL.
 *
 * @param text - a URL, or a bare host name, for which HTTPS is assumed
 * @param name - the name of the key or variable, which is used in the error message
 * @throws {RangeError} if the address is not an HTTP or HTTPS URL, or contains a user name or password
 */
export function endpointUrl(text: string, name: string): string {
  const url = URL.parse(text.includes('://') ? text : `https://${text}`)
  if (url === null || !/^https?:$/.test(url.protocol) || url.username !== '' || url.password !== '')
    throw new RangeError(`${name} must be an http or https address without a user and password`)
  return url.href
}
