/**
 * A hook for patching the connections that a libp2p encrypter creates. Used by `quiet-lengths.ts` and
 * `fewer-copies.ts`.
 */

import type { ConnectionEncrypter } from '@libp2p/interface'

/** Wraps an encrypter so that `change` is called with each new connection before the connection is used. */
export function onSecured<Components>(
  make: (components: Components) => ConnectionEncrypter,
  change: (connection: object) => void
): (components: Components) => ConnectionEncrypter {
  return (components) => {
    const encrypter = make(components)
    const { secureInbound, secureOutbound } = encrypter
    const changed = async <Secured extends { readonly connection: object }>(
      secured: Promise<Secured>
    ): Promise<Secured> => {
      const result = await secured
      change(result.connection)
      return result
    }
    encrypter.secureInbound = (...rest) => changed(secureInbound.apply(encrypter, rest))
    encrypter.secureOutbound = (...rest) => changed(secureOutbound.apply(encrypter, rest))
    return encrypter
  }
}
