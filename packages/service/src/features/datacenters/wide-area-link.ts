/** Connects this node with other datacenters: as a member of the wide-area pool, or through a server that is one. */

import { join } from 'node:path'
import { errorMessage } from '@quorate/base'
import { exists } from '@quorate/base/disk'
import { BadRequestError } from '@quorate/client/api'
import type { RunDaemonOptions, ServiceConfig } from '@quorate/config'
import type { HttpDatacenters } from '@quorate/ports'
import type { Pool } from '../../cluster/members/pool.ts'
import type { Network } from '../../cluster/network/network.ts'
import { openOnRequest } from './on-request.ts'
import { answerNeighbours, ThroughServer } from './through-server.ts'
import { WideArea, type WideAreaInit } from './wide-area.ts'

const isDefault = (address: string): boolean => /^\/(?:ip4\/0\.0\.0\.0|ip6\/::)\/tcp\/9196$/.test(address)

type ReadConfig = (options: RunDaemonOptions) => Promise<ServiceConfig>

/** The place of one node in the wide-area pool. */
export class WideAreaLink {
  readonly #init: WideAreaInit
  readonly #options: RunDaemonOptions
  readonly #readConfig: ReadConfig
  #area: WideArea | undefined
  #isServer = false

  constructor(init: WideAreaInit, options: RunDaemonOptions, readConfig: ReadConfig) {
    this.#init = init
    this.#options = options
    this.#readConfig = readConfig
  }

  /**
   * Opens the port of a server. A plain `daemon` whose configuration mentions no datacenter keeps it closed, unless it was in the pool before.
   *
   * @throws {Error} if it cannot listen where it was told to
   */
  async open(): Promise<void> {
    this.#isServer = true
    const { config, logger } = this.#init
    const { listenMultiaddress } = config.cluster.wan
    try {
      if (listenMultiaddress.length > 0) this.#area = await WideArea.open(this.#init)
      else if (await this.#opensUnasked()) this.#area = await this.#openWithDefaults()
    } catch (error) {
      if (!listenMultiaddress.every(isDefault)) throw error
      logger('datacenters').warn(
        `${errorMessage(error)}. This server does without other datacenters. Choose another address with cluster.wan.listen_multiaddress`
      )
    }
  }

  addresses(): readonly string[] {
    return this.#area?.addresses() ?? []
  }

  /** @param parts - stops what this starts */
  async connect(
    network: Network,
    pool: Pool,
    isMember: boolean,
    parts: AsyncDisposableStack
  ): Promise<{ readonly datacenters: HttpDatacenters; readonly failed?: AbortSignal }> {
    const follow = async (area: WideArea): Promise<AbortSignal> => {
      const following = area.follow(pool, isMember)
      parts.defer(() => following.stop())
      parts.defer(await answerNeighbours(network, area))
      return following.failed
    }
    if (this.#area !== undefined) return { datacenters: this.#area, failed: await follow(this.#area) }
    const closed = new ThroughServer(network, pool)
    parts.defer(() => closed.stop())
    if (!this.#mayOpenLater()) return { datacenters: closed }
    const open = async (): Promise<HttpDatacenters> => {
      const area = await this.#openWithDefaults().catch((error: unknown) => {
        throw new BadRequestError(errorMessage(error), { cause: error })
      })
      if (area === undefined || parts.disposed) {
        await area?.close()
        return closed
      }
      this.#area = area
      await follow(area)
      await pool.setWideAreaAddresses(area.addresses())
      return area
    }
    return { datacenters: openOnRequest(closed, open) }
  }

  async leave(): Promise<void> {
    await this.#area?.leave()
  }

  async close(): Promise<void> {
    await this.#area?.close()
  }

  /** Without a secret, any server could join. */
  #mayOpenLater(): boolean {
    const { wan, secret } = this.#init.config.cluster
    return this.#isServer && !this.#options.createFolder && wan.listenMultiaddress.length === 0 && secret !== undefined
  }

  async #opensUnasked(): Promise<boolean> {
    if (!this.#mayOpenLater()) return false
    const { config } = this.#init
    const { server, wideAreaPort } = this.#options
    const isLikeConsul = server || config.consensus.raft.bootstrapExpect > 0
    // The wide-area pool admits every server with the secret, which would get around `trusted_peers`.
    const trustsAll = config.cluster.trustedPeers.includes('*')
    return (
      (isLikeConsul && trustsAll) || wideAreaPort !== undefined || (await exists(join(config.folder, 'gossip', 'wan')))
    )
  }

  /** @returns undefined if the configuration turns the pool off */
  async #openWithDefaults(): Promise<WideArea | undefined> {
    const { config } = this.#init
    // `agent` has the default addresses even if the configuration mentions no datacenter.
    const asAgent = { ...this.#options, createFolder: true, needsOneAddress: false }
    const wan = onHostsOf(config.cluster, (await this.#readConfig(asAgent)).cluster.wan)
    if (wan.listenMultiaddress.length === 0) return undefined
    return WideArea.open({ ...this.#init, config: { ...config, cluster: { ...config.cluster, wan } } })
  }
}

type Cluster = ServiceConfig['cluster']

/** The operator has not chosen these addresses, so they must not expose the node on more networks than its cluster network does. */
function onHostsOf({ listenMultiaddress }: Cluster, wan: Cluster['wan']): Cluster['wan'] {
  const moved = wan.listenMultiaddress.flatMap((address) =>
    listenMultiaddress.map((own) => own.replace(/\d+$/, address.split('/')[4] ?? ''))
  )
  return { ...wan, listenMultiaddress: [...new Set(moved)] }
}
