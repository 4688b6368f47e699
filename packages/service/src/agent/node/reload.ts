/**
 * Implements `quorate-ctl reload` and its signals: reads the configuration again, and applies the keys that can change
 * while the node is running.
 */

import { type AbortOptions, errorMessage, sendLimit } from '@quorate/base'
import { BadRequestError, type ReloadOutcome } from '@quorate/client/api'
import { changedKeys, isReloaded, type ServiceConfig } from '@quorate/config'
import type { Network } from '../../cluster/network/network.ts'
import type { Daemon } from '../daemon.ts'
import { readConfig } from '../process/read-config.ts'

export interface Reloader {
  readonly reload: (options: AbortOptions) => Promise<ReloadOutcome>
  /** Returns the configuration in use, including the values that reloads have applied. */
  readonly current: () => ServiceConfig
}

export function createReloader(
  { config, options, endpoints, logger, stopping, disks }: Daemon,
  network: Network,
  setRetryJoin: (addresses: readonly string[]) => void
): Reloader {
  const log = logger('service')
  let inUse = config
  const reload = async ({ signal = stopping.signal }: AbortOptions): Promise<ReloadOutcome> => {
    const next = await readConfig(options, signal).catch((error: unknown) => {
      throw new BadRequestError(errorMessage(error), { cause: error })
    })
    const changed = changedKeys(disks.in(inUse), next)
    if (next.ipfsConnector.kind === 'embedded' && changed.includes('ipfs_connector.disks')) {
      await disks.set(next.ipfsConnector.disks).catch((error: unknown) => {
        throw new BadRequestError(errorMessage(error), { cause: error })
      })
    }
    let { ipfsConnector } = inUse
    if (ipfsConnector.kind === 'embedded' && next.ipfsConnector.kind === 'embedded') {
      ipfsConnector = { ...ipfsConnector, sendBytesPerSecond: next.ipfsConnector.sendBytesPerSecond }
      sendLimit.set(ipfsConnector.sendBytesPerSecond)
    }
    const { peerAddresses, retryJoin, denylistFiles } = next.cluster
    await endpoints.denyFiles.set(denylistFiles)
    const isNew = (address: string): boolean => !inUse.cluster.peerAddresses.includes(address)
    await network.addressBook.addOperatorAddresses(peerAddresses.filter(isNew))
    setRetryJoin(retryJoin)
    const { services, checks } = next
    endpoints.registry.configure({ services, checks })
    inUse = {
      ...inUse,
      ipfsConnector,
      services,
      checks,
      cluster: { ...inUse.cluster, peerAddresses, retryJoin, denylistFiles }
    }
    log.info({ changed }, 'read the configuration again')
    return { applied: changed.filter(isReloaded), needRestart: changed.filter((key) => !isReloaded(key)) }
  }
  return { reload, current: () => inUse }
}
