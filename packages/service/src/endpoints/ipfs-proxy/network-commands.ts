/** The commands of the IPFS proxy that describe the embedded node and its connections. */

import { base58btc } from 'multiformats/bases/base58'
import * as Digest from 'multiformats/hashes/digest'
import type { CommandParts, Commands } from './commands.ts'

export function networkCommands({ peer, connector }: CommandParts): Commands {
  return {
    id: async ({ signal }) => {
      const { id = '', addresses } = await connector.id({ signal })
      return {
        ID: id,
        PublicKey: publicKeyIn(id),
        Addresses: addresses.map((address) => (address.includes('/p2p/') ? address : `${address}/p2p/${id}`)),
        AgentVersion: peer.version,
        Protocols: []
      }
    },
    'swarm/peers': async ({ signal }) => ({
      Peers: (await connector.swarmPeers({ signal })).map((id) => ({ Addr: '', Peer: id }))
    })
  }
}

/** The key of an Ed25519 peer is its ID. */
function publicKeyIn(id: string): string {
  if (!id.startsWith('12D3')) return ''
  return Buffer.from(Digest.decode(base58btc.baseDecode(id)).digest).toString('base64')
}
