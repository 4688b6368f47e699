/**
 * Reads a Kubo daemon as the source for `quorate-service migrate kubo`. The command fetches pins and blocks through
 * Kubo's RPC API, so the cluster itself need not be able to reach the daemon.
 */

import { type AbortOptions, errorMessage, fallbackOn } from '@quorate/base'
import { AUTH_SECRET_FORMS, authorizationOf, IpfsDeniedError, IpfsRequestError } from '@quorate/ipfs'
import { KuboReader } from '@quorate/ipfs/kubo-reader'
import { kuboMultiaddr } from '../../../node/terminal/kubo-address.ts'
import { kuboConfig, privateByConfig } from '../leave-kubo/kubo-node.ts'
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
      const unchecked = (what: string, path: string, option: string) =>
        fallbackOn(
          IpfsDeniedError,
          `Kubo does not tell whether it has ${what}. Add /api/v0/${path} to the AllowedPaths of the secret, or add ${option}`
        )
      const lines = await Promise.all([
        !skips.files && unpinnedFiles(kubo, options).catch(unchecked('mutable files', 'files/stat', '--skip-files')),
        !skips.names && ownKeys(kubo, options).catch(unchecked('IPNS keys', 'key/list', '--skip-names'))
      ])
      return lines.filter((line) => typeof line === 'string')
    },
    whyPrivate: (options) =>
      whyPrivate(kubo, options).catch(
        fallbackOn(IpfsDeniedError, 'the secret may not call /api/v0/config/show and /api/v0/id')
      ),
    notes: () => [
      'Only pins are taken: no files that are only in MFS (`ipfs files`), no IPNS keys, and no remote pins.'
    ],
    [Symbol.dispose]: () => kubo.close()
  }
}

/** The API does not show a `swarm.key`. But Kubo has no QUIC with one, so an address with QUIC rules the key out. */
async function whyPrivate(kubo: KuboReader, options: AbortOptions): Promise<string | undefined> {
  const byConfig = privateByConfig(kuboConfig.parse(await kubo.ask('config/show', options)))
  const { Addresses: addresses } = await kubo.ask('id', options)
  const hasQuic = Array.isArray(addresses) && addresses.some((address) => String(address).includes('/quic'))
  return byConfig ?? (hasQuic ? undefined : 'Kubo is offline, or may have a swarm.key')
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
