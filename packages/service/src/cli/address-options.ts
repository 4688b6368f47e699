/** Reads the options of a node that take addresses and ports, and fills in their templates. Called by `daemon-command.ts` and `config-flags.ts`. */

import { errorMessage } from '@quorate/base'
import { clientHosts, fillTemplate, tcpAddress, toAdvertise } from '@quorate/config'
import type { GivenOptions } from './given-options.ts'

/** Applies `read` to the value of an option. Its error gets the name and the value as the user wrote them. */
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

/** `bind-address.ts` checks the value of `--bind` and `--advertise` against the machine. @throws {UsageError} */
export const oneAddress = (given: GivenOptions, option: string): string | undefined => checked(given, option, single)

/** The IP addresses of `--client-addr`, separated by spaces. @throws {UsageError} */
export const clientAddresses = (given: GivenOptions): string | undefined =>
  checked(given, 'client-addr', (text) => clientHosts(text).join(' '))

/** @returns `withPort`: the multiaddress, if `--advertise-wan` names a port. @throws {UsageError} */
export function wideAreaAddress(given: GivenOptions): { host: string | undefined; withPort: string | undefined } {
  const address = checked(given, 'advertise-wan', (text) => toAdvertise(single(text)))
  return {
    host: address?.host,
    withPort: address?.port === undefined ? undefined : tcpAddress(address.host, address.port)
  }
}

/** @returns -1 for none. @throws {UsageError} */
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
