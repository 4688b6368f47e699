import assert from 'node:assert/strict'
import { it } from 'node:test'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { type AutoJoinComponents, autoJoin } from '../../src/members/auto-join.ts'
import { silent } from '../consensus/fakes.ts'

/** Replaces the public bootstrap nodes. It has no address, so nothing is dialled. */
const BOOTSTRAP = '/p2p/12D3KooWQuEk5Tca3uc9sd6kQEESD4CuK9vGBh6PecipVsd2KzsL'

it('--auto-join warns on a private node that it uses the public DHT', async () => {
  const privateKey = await generateKeyPair('Ed25519')
  const warningsOf = async (network: string): Promise<string> => {
    const warnings: unknown[] = []
    const stop = autoJoin({
      config: {
        cluster: { secret: new Uint8Array(32), autoJoinBootstrap: [BOOTSTRAP] },
        ipfsConnector: { kind: 'embedded', network }
      },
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
