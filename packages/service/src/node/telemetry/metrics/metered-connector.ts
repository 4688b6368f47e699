/**
 * Counts the requests to the IPFS node. Counting is always on, so the totals are complete even if metrics are first
 * requested much later.
 */

import { forwardTo } from '@quorate/base'
import { type AnnounceStatus, type BlockStream, blocksIn, type IpfsConnector, sizeOfBlocks } from '@quorate/ipfs'

/** Totals of the requests to the IPFS node since the peer started. */
export interface IpfsCounts {
  readonly pins: number
  readonly pinErrors: number
  readonly puts: number
  readonly putErrors: number
  readonly blocks: number
  readonly blockBytes: number
  readonly announced: AnnounceStatus | undefined
}

/**
 * Wraps a connector so that its calls are counted.
 *
 * @returns the wrapped connector, and a function that returns the current totals
 */
export function meterConnector(connector: IpfsConnector): { connector: IpfsConnector; counts: () => IpfsCounts } {
  const counts = { pins: 0, pinErrors: 0, puts: 0, putErrors: 0, blocks: 0, blockBytes: 0 }
  async function* counted(blocks: BlockStream): BlockStream {
    for await (const item of blocks) {
      counts.blocks += blocksIn(item).length
      counts.blockBytes += sizeOfBlocks(blocksIn(item))
      yield item
    }
  }
  return {
    counts: () => ({ ...counts, announced: connector.embedded?.announceStatus() }),
    connector: forwardTo(() => connector, {
      async pin(cid, options) {
        counts.pins++
        try {
          await connector.pin(cid, options)
        } catch (error) {
          counts.pinErrors++
          throw error
        }
      },
      async putBlocks(blocks, options) {
        counts.puts++
        try {
          return await connector.putBlocks(counted(blocks), options)
        } catch (error) {
          counts.putErrors++
          throw error
        }
      }
    })
  }
}
