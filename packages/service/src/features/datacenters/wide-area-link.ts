/**
 * Connects this node to other datacenters. The node either joins the wide-area pool itself, or sends its requests
 * through a server that has joined.
 */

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

/** Opens and closes one node's connection to other datacenters. */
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
   * Opens the wide-area port of a server. A plain `daemon` whose configuration mentions no other datacenter keeps the
   * port closed, unless it was in the pool before.
   *
   * @throws {Error} if it cannot listen on an address that the operator has chosen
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

  /**
   * Returns the object through which this node reaches other datacenters, and starts joining the pool if the port is
   * open.
   *
   * @param parts - receives the cleanup of everything that this method starts
   */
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

  /**
   * Returns whether this server may open its wide-area port without being configured to. That requires a secret,
   * because otherwise any server could join.
   */
  #mayOpenLater(): boolean {
    const { wan, secret } = this.#init.config.cluster
    return this.#isServer && !this.#options.createFolder && wan.listenMultiaddress.length === 0 && secret !== undefined
  }

  async #opensUnasked(): Promise<boolean> {
    if (!this.#mayOpenLater()) return false
    const { config } = this.#init
    const { server, wideAreaPort } = this.#options
    const isLikeConsul = server || config.consensus.raft.bootstrapExpect > 0
    // The wide-area pool admits every server that has the secret. Opening it by default would bypass a restricted
    // `trusted_peers`.
    const trustsAll = config.cluster.trustedPeers.includes('*')
    return (
      (isLikeConsul && trustsAll) || wideAreaPort !== undefined || (await exists(join(config.folder, 'gossip', 'wan')))
    )
  }

  /** Opens the pool on the default wide-area port. @returns undefined if the configuration turns the pool off */
  async #openWithDefaults(): Promise<WideArea | undefined> {
    const { config } = this.#init
    // The configuration is read as for the `agent` command, which gets the default addresses even if no other
    // datacenter is mentioned.
    const asAgent = { ...this.#options, createFolder: true, needsOneAddress: false }
    const wan = onHostsOf(config.cluster, (await this.#readConfig(asAgent)).cluster.wan)
    if (wan.listenMultiaddress.length === 0) return undefined
    return WideArea.open({ ...this.#init, config: { ...config, cluster: { ...config.cluster, wan } } })
  }
}

type Cluster = ServiceConfig['cluster']

/**
 * Moves the wide-area listeners to the IP addresses on which the cluster network listens. The operator has not chosen
 * the default addresses, so they must not expose the node on additional networks.
 */
function onHostsOf({ listenMultiaddress }: Cluster, wan: Cluster['wan']): Cluster['wan'] {
  const moved = wan.listenMultiaddress.flatMap((address) =>
    listenMultiaddress.map((own) => own.replace(/\d+$/, address.split('/')[4] ?? ''))
  )
  return { ...wan, listenMultiaddress: [...new Set(moved)] }
}
