import assert from 'node:assert/strict'
import { it } from 'node:test'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { type AutoJoinComponents, autoJoin } from '../../../src/cluster/members/auto-join.ts'
import { silent, until } from '../consensus/fakes.ts'
import { openHost } from '../rpc/hosts.ts'

/** Replaces the public bootstrap nodes. It has no address, so nothing is dialled. */
const BOOTSTRAP = '/p2p/12D3KooWQuEk5Tca3uc9sd6kQEESD4CuK9vGBh6PecipVsd2KzsL'

it('--auto-join warns on a private node that it uses the public DHT', async () => {
  const privateKey = await generateKeyPair('Ed25519')
  const warningsOf = async (network: string): Promise<string> => {
    const warnings: unknown[] = []
    const stop = autoJoin({
      config: { cluster: { secret: new Uint8Array(32), autoJoinBootstrap: [BOOTSTRAP] } },
      isPrivate: network === 'private',
      network: { privateKey, libp2p: { getMultiaddrs: () => [] } },
      pool: { isAlone: () => false, clusterId: () => 'cluster' },
      logger: { ...silent, warn: (message: unknown) => warnings.push(message) }
    } as unknown as AutoJoinComponents)
    await stop()
    return warnings.join()
  }
  assert.match(await warningsOf('private'), /is private, but --auto-join uses .*public DHT/)
  assert.doesNotMatch(await warningsOf('public'), /is private/)
})

it('--auto-join joins only the peers in the peer store that have its name', async () => {
  await using hosts = new AsyncDisposableStack()
  const open = async (name: string) => ({ name, ...hosts.use(await openHost({ autoJoinName: name })) })
  const others = await Promise.all(['green', 'blue', ''].map(open))
  for (const name of ['blue', '']) {
    const { libp2p } = await open(name)
    for (const other of others)
      await libp2p.peerStore.merge(other.libp2p.peerId, { multiaddrs: other.libp2p.getMultiaddrs() })
    const joined: string[] = []
    const stop = autoJoin({
      // Without a secret, the DHT is not used.
      config: { cluster: { autoJoinName: name, autoJoinBootstrap: [BOOTSTRAP] } },
      network: { libp2p },
      pool: {
        isAlone: () => true,
        isAlive: () => false,
        join: async (addresses: string[]) => ({ joined: joined.push(...addresses), errors: [] })
      },
      logger: silent
    } as unknown as AutoJoinComponents)
    // By the second round, the other peers have answered too.
    try {
      await until(() => joined.length >= 2)
    } finally {
      await stop()
    }
    assert.deepEqual([...new Set(joined)], [others.find((other) => other.name === name)?.address])
  }
})
