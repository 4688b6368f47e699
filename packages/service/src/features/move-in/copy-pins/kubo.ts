/**
 * Reads a Kubo daemon as the source for `quorate-service migrate kubo`. The command fetches pins and blocks through
 * Kubo's RPC API, so the cluster itself need not be able to reach the daemon.
 */

import { errorMessage } from '@quorate/base'
import { AUTH_SECRET_FORMS, authorizationOf, IpfsDeniedError, IpfsRequestError } from '@quorate/ipfs'
import { KuboReader } from '@quorate/ipfs/kubo-reader'
import { kuboMultiaddr } from '../../../node/terminal/kubo-address.ts'
import { type PinSource, parseSourceUrl, SourceError } from './pin-source.ts'

const SETTING = 'KUBO_API_AUTH or --api-auth-file'

/**
 * Creates the source for a Kubo daemon.
 *
 * @param address - the multiaddress or URL of Kubo's RPC API
 * @param secret - an `AuthSecret` of Kubo, or an empty string if none is needed
 * @throws {SourceError} if the address or the secret is invalid
 */
export function kuboSource(address: string, secret: string): PinSource {
  const authorization = authorizationOf(secret)
  if (secret !== '' && authorization === undefined)
    throw new SourceError(`cannot use the secret in ${SETTING}: it must be ${AUTH_SECRET_FORMS}`)
  // This refuses a URL with credentials, and says where they belong.
  if (address.includes('://')) parseSourceUrl(address, `Put the credentials into ${SETTING}`)
  const multiaddr = kuboMultiaddr(address)
  let kubo: KuboReader
  try {
    kubo = new KuboReader(multiaddr, { authorization, setting: SETTING })
  } catch (cause) {
    const advice = 'Give an address such as /ip4/127.0.0.1/tcp/5001'
    throw new SourceError(`cannot use ${address}: ${errorMessage(cause)}. ${advice}`, { cause })
  }
  return {
    title: `Kubo at ${address}`,
    async *pins(options) {
      for await (const pin of kubo.pins(options)) yield { ...pin, metadata: {}, origins: [] }
    },
    archive: (pin, options) => kubo.archive(pin, options),
    ipfsId: (options) =>
      kubo.id(options).catch((error: unknown) => {
        if (error instanceof IpfsDeniedError || error instanceof IpfsRequestError) return undefined
        throw error
      }),
    checkAfter: async (error, options) => {
      if (error instanceof IpfsDeniedError) throw error
      await kubo.version(options)
    },
    notes: () => [
      'Files that are only in MFS (`ipfs files`) have no pin, and are not taken. To take them, first run: ipfs pin add --name=mfs "$(ipfs files stat --hash /)"',
      'IPNS keys and remote pins are not taken either.'
    ],
    [Symbol.dispose]: () => kubo.close()
  }
}
