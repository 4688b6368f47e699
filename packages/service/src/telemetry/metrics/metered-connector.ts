/** Counts the requests to the IPFS node. Always active, so that the counts are complete when metrics are requested later. */

import type { AnnounceStatus, IpfsBlock, IpfsConnector } from '@quorate/ipfs'

/** Counts since the start of the peer. */
export interface IpfsCounts {
  readonly pins: number
  readonly pinErrors: number
  readonly puts: number
  readonly putErrors: number
  readonly blocks: number
  readonly blockBytes: number
  readonly announced: AnnounceStatus | undefined
}

/** @returns a connector that counts its calls, and a function that returns the counts */
export function meterConnector(connector: IpfsConnector): { connector: IpfsConnector; counts: () => IpfsCounts } {
  const counts = { pins: 0, pinErrors: 0, puts: 0, putErrors: 0, blocks: 0, blockBytes: 0 }
  async function* counted(blocks: AsyncIterable<IpfsBlock>): AsyncGenerator<IpfsBlock> {
    for await (const block of blocks) {
      counts.blocks++
      counts.blockBytes += block.bytes.length
      yield block
    }
  }
  return {
    counts: () => ({ ...counts, announced: connector.embedded?.announceStatus() }),
    connector: {
      embedded: connector.embedded,
      kubo: connector.kubo,
      sizes: connector.sizes,
      start: (options) => connector.start(options),
      stop: () => connector.stop(),
      id: (options) => connector.id(options),
      async pin(cid, options) {
        counts.pins++
        try {
          await connector.pin(cid, options)
        } catch (error) {
          counts.pinErrors++
          throw error
        }
      },
      unpin: (cid, options) => connector.unpin(cid, options),
      pinLs: (options) => connector.pinLs(options),
      pinLsCid: (cid, options) => connector.pinLsCid(cid, options),
      ...(connector.verifyPin && { verifyPin: connector.verifyPin.bind(connector) }),
      resolve: (path, options) => connector.resolve(path, options),
      async putBlocks(blocks, options) {
        counts.puts++
        try {
          return await connector.putBlocks(counted(blocks), options)
        } catch (error) {
          counts.putErrors++
          throw error
        }
      },
      wakePin: (cid) => connector.wakePin?.(cid),
      getBlock: (cid, options) => connector.getBlock(cid, options),
      cat: (cid, options) => connector.cat(cid, options),
      repoGc: (options) => connector.repoGc(options),
      repoStat: (options) => connector.repoStat(options),
      ...(connector.getNameRecords && { getNameRecords: connector.getNameRecords.bind(connector) }),
      ...(connector.putNameRecord && { putNameRecord: connector.putNameRecord.bind(connector) }),
      swarmPeers: (options) => connector.swarmPeers(options),
      connectSwarm: (addresses, options) => connector.connectSwarm(addresses, options)
    }
  }
}
