/** The examples that several subjects share. */

import type { AddedOutput } from '../add-codec.ts'
import type { PeerInfo } from '../peer-codec.ts'
import type { Pin } from '../pin-codec.ts'
import { defaultPinOptions } from '../pin-options.ts'

export const cid = 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy'
export const peer = '12D3KooWCryG7Mon9orvQxcS1rYZjotPgpwoJNHHKcLLfE4Hf5mV'
export const address = '/ip4/192.0.2.1/tcp/9096'
export const timestampMs = Date.UTC(2026, 0, 31, 12)

export const pin: Pin = {
  ...defaultPinOptions,
  cid,
  name: 'report.pdf',
  replicationFactorMin: 2,
  replicationFactorMax: 3,
  metadata: { year: '2026' },
  origins: [`${address}/p2p/${peer}`],
  type: 'pin',
  allocations: [peer],
  maxDepth: -1,
  reference: undefined,
  timestampMs,
  protected: true
}

export const peerInfo: PeerInfo = {
  id: peer,
  addresses: [address],
  clusterPeers: [peer],
  clusterPeersAddresses: [address],
  version: '0.10.0',
  commit: '',
  rpcProtocolVersion: '/quorate/rpc/1',
  error: '',
  ipfs: { id: peer, addresses: [address], error: '' },
  peername: 'machine1'
}

export const added: AddedOutput = { name: 'report.pdf', cid, bytes: 0, size: 1024, allocations: [peer] }
