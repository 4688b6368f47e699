/**
 * Reads a Kubo daemon as the source for `quorate-service migrate kubo`. The command fetches pins and blocks through
 * Kubo's RPC API, so the cluster itself need not be able to reach the daemon.
 */

import { type AbortOptions, errorMessage } from '@quorate/base'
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
 * @param skips - what the user has agreed to leave behind
 * @throws {SourceError} if the address or the secret is invalid
 */
export function kuboSource(address: string, secret: string, skips: { files: boolean; names: boolean }): PinSource {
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
    async leftBehind(options) {
      const checks = [...(skips.files ? [] : [unpinnedFiles]), ...(skips.names ? [] : [ownKeys])]
      const lines = checks.map((check) =>
        check(kubo, options).catch((error: unknown) => {
          // A secret that allows only what the copy needs is enough. The notes of the plan then have to do.
          if (!(error instanceof IpfsDeniedError)) throw error
        })
      )
      return (await Promise.all(lines)).filter((line) => typeof line === 'string')
    },
    notes: () => [
      'Only pins are taken: no files that are only in MFS (`ipfs files`), no IPNS keys, and no remote pins.'
    ],
    [Symbol.dispose]: () => kubo.close()
  }
}

async function unpinnedFiles(kubo: KuboReader, options: AbortOptions): Promise<string | undefined> {
  const { Hash: root, Blocks: entries } = await kubo.ask('files/stat', { ...options, args: ['/'] })
  if (entries === 0) return undefined
  for await (const { cid, mode } of kubo.pins(options)) if (cid === root && mode === 'recursive') return undefined
  return `Kubo's mutable files have no pin. To take them, run "ipfs pin add --name=mfs ${root}". To leave them, add --skip-files`
}

async function ownKeys(kubo: KuboReader, options: AbortOptions): Promise<string | undefined> {
  const { Keys: keys } = (await kubo.ask('key/list', options)) as { Keys?: readonly { Name: string }[] }
  const count = keys?.filter(({ Name }) => Name !== 'self').length ?? 0
  if (count === 0) return undefined
  return `Kubo has IPNS keys (${count}). Move those that you need with "ipfs key export" and "quorate-ctl name import", and then add --skip-names`
}
