/**
 * Reads the options of a node that take addresses or ports, and expands the templates in addresses. Called by
 * `daemon-command.ts` and `config-flags.ts`.
 */

import { errorMessage } from '@quorate/base'
import { clientHosts, fillTemplate, tcpAddress, toAdvertise } from '@quorate/config'
import type { GivenOptions } from './given-options.ts'

/**
 * Parses the value of an address option with `read`. If that fails, the error names the option and the value as the
 * user wrote them.
 */
function checked<T>(given: GivenOptions, option: string, read: (text: string) => T): T | undefined {
  const text = given.address(option)
  if (text === undefined) return undefined
  try {
    return read(fillTemplate(text))
  } catch (error) {
    throw given.error(option, errorMessage(error), text)
  }
}

function single(text: string): string {
  if (/\s/.test(text)) throw new RangeError(`it takes one address, and these are several: ${text}`)
  return text
}

/**
 * Reads an option that takes one address, such as `--bind`. `bind-address.ts` in `@quorate/config` later checks the
 * address against the machine's interfaces.
 *
 * @throws {UsageError} if the value is invalid
 */
export const oneAddress = (given: GivenOptions, option: string): string | undefined => checked(given, option, single)

/** Returns the IP addresses of `--client-addr`, separated by spaces. @throws {UsageError} if the value is invalid */
export const clientAddresses = (given: GivenOptions): string | undefined =>
  checked(given, 'client-addr', (text) => clientHosts(text).join(' '))

/**
 * Reads `--advertise-wan`.
 *
 * @returns the host, and in `withPort` the complete multiaddress if the option includes a port
 * @throws {UsageError} if the value is invalid
 */
export function wideAreaAddress(given: GivenOptions): { host: string | undefined; withPort: string | undefined } {
  const address = checked(given, 'advertise-wan', (text) => toAdvertise(single(text)))
  return {
    host: address?.host,
    withPort: address?.port === undefined ? undefined : tcpAddress(address.host, address.port)
  }
}

/**
 * Reads an option that takes a port.
 *
 * @returns the port, -1 if the listener is turned off, or undefined if the option is not given
 * @throws {UsageError} if the value is invalid
 */
export function portOf(
  given: GivenOptions,
  option: string,
  { min, mayBeOff }: { readonly min: number; readonly mayBeOff: boolean }
): number | undefined {
  const text = given.text(option)
  if (text === undefined) return undefined
  const port = /^(?:-1|\d{1,5})$/.test(text) ? Number(text) : Number.NaN
  if ((port >= min && port <= 65_535) || (port === -1 && mayBeOff)) return port
  throw given.error(option, `it must be a port${mayBeOff ? ', or -1 for none' : ''}`, text)
}
