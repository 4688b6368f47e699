/** Reports input that cannot be parsed as the caller's mistake. */

import { errorMessage } from '@quorate/base'
import { BadRequestError } from '@quorate/client/api'

/**
 * Calls `read`, which parses a part of a request.
 *
 * @param prefix - begins the error message, for example with the name of a field. May be empty
 * @throws {BadRequestError} if `read` throws
 */
export function orBadRequest<T>(prefix: string, read: () => T): T {
  try {
    return read()
  } catch (cause) {
    throw new BadRequestError(prefix === '' ? errorMessage(cause) : `${prefix}: ${errorMessage(cause)}`, { cause })
  }
}
