/** Reports whether the public IPFS network can find the content of this node. Only a public embedded node has this informer. */

import { publicReachMetric } from '@quorate/client'
import type { IpfsConnector } from '@quorate/ipfs'
import type { Informer } from '../../ports.ts'

export function createPublicReachInformer({ embedded }: IpfsConnector, ttlMs: number): Informer {
  return {
    name: publicReachMetric,
    ttlMs,
    measure: async (options) => {
      const value = await embedded?.publicReach?.(options)
      return value === undefined
        ? []
        : [{ name: publicReachMetric, value, weight: 0, partitionable: false, valid: true }]
    }
  }
}
