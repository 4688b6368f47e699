/**
 * Opens the listeners that callers connect to: the REST API, Consul's HTTP API, DNS, the gateway, the IPFS proxy and
 * the Pinning Service API. They open once per process, before the peer has joined a cluster, so no connection is
 * dropped during the start. Created by `run.ts`.
 */

import { randomBytes } from 'node:crypto'
import { type Logger, sendLimit } from '@quorate/base'
import { ApiError, type PeerIdString } from '@quorate/client/api'
import { listenOptions, parseSection, publicGateway, type ServiceConfig, sections } from '@quorate/config'
import { registerBuiltIn, ServiceRegistry } from '@quorate/discovery'
import { type AuditLog, readBudget, requestBudget } from '@quorate/http'
import type { AnswerRequest } from '@quorate/ports'
import { createRestApi } from '../../api/rest/rest-api.ts'
import { serveLocalTokens } from '../../cluster/access/local-token.ts'
import { PeerPolicy } from '../../cluster/access/peer-policy.ts'
import { formatEndpoint } from '../../cluster/network/port-probe.ts'
import { CurrentList, DenyFiles } from '../../features/takedown/index.ts'
import { folderLayout } from '../../node/data-folder/paths.ts'
import { type CurrentParts, currentParts } from './current-parts.ts'
import { forDatacenters, Listeners, openDiscovery, serveOptional } from './discovery.ts'
import { type ServedNode, type ServedRole, StartProgress } from './start-progress.ts'

export interface EndpointsInit {
  readonly config: ServiceConfig
  readonly id: PeerIdString
  readonly version: string
  readonly logger: (component: string) => Logger
}

export class Endpoints implements AsyncDisposable {
  /** The services that this node offers for discovery. */
  readonly registry: ServiceRegistry
  readonly denyList: CurrentList = new CurrentList()
  readonly denyFiles: DenyFiles
  readonly policy: PeerPolicy
  readonly #init: EndpointsInit
  readonly #closing = new AbortController()
  readonly #progress = new StartProgress(this.#closing.signal)
  readonly #listeners = new Listeners()
  /** The configuration sections of the APIs that could not be opened. */
  readonly failedApis: readonly string[] = this.#listeners.failed
  /** The handlers that answer requests from other datacenters, by API. */
  readonly #inside = new Map<'rest' | 'consul', AnswerRequest>()
  #isOpen = false
  #leavingCount = 0
  #auditLog: AuditLog | undefined
  #apiAddresses: readonly string[] = []

  constructor(init: EndpointsInit) {
    const { config, logger } = init
    this.policy = new PeerPolicy(config, logger('cluster'))
    this.#init = { ...init, config: { ...config, api: this.policy.api } }
    this.denyFiles = this.#listeners.use(
      new DenyFiles(
        (tables) => this.denyList.setRules(tables),
        folderLayout(config.folder).denylistCopies,
        logger('service')
      )
    )
    readBudget.maxBytes = config.cluster.readMemoryBytes
    requestBudget.maxBytes = config.cluster.requestMemoryBytes
    sendLimit.set(config.ipfsConnector.kind === 'embedded' ? config.ipfsConnector.sendBytesPerSecond : 0)
    const file = folderLayout(config.folder).services
    this.registry = new ServiceRegistry({
      configured: config,
      nodeMeta: config.cluster.nodeMeta,
      file,
      logger: logger('services')
    })
  }

  /** Multiaddrs of the REST API. */
  get apiAddresses(): readonly string[] {
    return this.#apiAddresses
  }

  /** Returns the reason why the peer currently cannot read and write pins, or undefined if it can. */
  healthProblem(): string | undefined {
    return this.#leavingCount > 0 ? 'it is leaving the cluster' : this.#progress.healthProblem()
  }

  /** Makes `/health/ready` fail until the returned object is disposed. Other requests are still served. */
  reportLeaving(): Disposable {
    this.#leavingCount++
    return { [Symbol.dispose]: () => void this.#leavingCount-- }
  }

  /**
   * Begins to answer requests about this node. The first call opens the listeners.
   *
   * @param node - if undefined, DNS, Consul's API and the routes about gossip members are not served
   * @returns an object that must be disposed before the node's network closes
   * @throws {Error} if the REST API cannot listen
   */
  async serveNode(node: ServedNode | undefined): Promise<Disposable> {
    this.#progress.setNode(node)
    if (!this.#isOpen) await this.#open()
    for (const [api, answer] of this.#inside) node?.agent.datacenters.answerWith(api, answer)
    return { [Symbol.dispose]: () => this.#progress.setNode(undefined) }
  }

  /**
   * Begins to pass requests to the given server or client role.
   *
   * @returns an object that must be disposed before the role stops. Disposing it aborts the role's running requests
   */
  serveRole(role: ServedRole): Disposable {
    this.#progress.setRole(role)
    return { [Symbol.dispose]: () => this.#progress.setRole(undefined) }
  }

  /**
   * Opens an additional REST API on loopback with a random password, for a child process of this peer. The
   * configuration in `api.restapi` does not apply to it.
   */
  async openPrivateApi(): Promise<AsyncDisposable & { readonly multiaddr: string; readonly basicAuth: string }> {
    const password = randomBytes(32).toString('hex')
    const json = {
      http_listen_multiaddress: '/ip4/127.0.0.1/tcp/0',
      basic_auth_credentials: { peer: password },
      ui: false
    }
    const findings = { problems: [], warnings: [], variableOf: new Map() }
    const section = parseSection(sections.restapi.shape, json, 'api.restapi', this.#init.config, findings)
    const parts = currentParts(this.#progress, this.#init, this.denyList)
    const api = createRestApi({ ...parts, logger: this.#init.logger('restapi') }, section)
    await api.start()
    return { multiaddr: api.addresses()[0]!, basicAuth: `peer:${password}`, [Symbol.asyncDispose]: () => api.stop() }
  }

  /**
   * Sets the explanation that callers receive while the peer has no role.
   *
   * @param step - what the peer is doing, such as `it is joining its cluster`
   */
  setStep(step: string): void {
    this.#progress.setStep(step)
  }

  /**
   * Closes the listeners when the process ends. Running requests get a short time to finish. Calling it again has no
   * effect.
   */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort(new ApiError('shutting-down', 'the peer is shutting down'))
    await this.#listeners.disposeAsync()
  }

  /** Creates an admin token for `quorate-service admin-token`, and records that in the audit log. */
  async #createLocalToken(name: string, uid: number, signal: AbortSignal): Promise<string> {
    const { ownRaft, notReady, leader, tokens } = this.#progress.requireRole()
    if (ownRaft === undefined) throw new Error('only a server creates a token in this way, and this peer is not one')
    const problem = notReady() ?? (leader() === undefined ? 'the cluster has no leader' : undefined)
    if (problem !== undefined) throw new Error(problem)
    const { id, token } = await tokens.create({ name, role: 'admin', expireAtMs: undefined }, { signal })
    const user = `system user ${uid}`
    this.#auditLog?.write({ user, role: 'admin', from: 'data folder', command: 'admin-token', token: id })
    this.#init.logger('service').warn({ id, name }, `${user} has created an admin token`)
    return token
  }

  async #open(): Promise<void> {
    this.#isOpen = true
    const { config, id, logger } = this.#init
    await this.denyFiles.set(config.cluster.denylistFiles)
    const { restapi } = config.api
    const parts = currentParts(this.#progress, this.#init, this.denyList)
    const { agent } = parts
    let gatewayAddresses: readonly string[] = []
    if (restapi !== undefined) {
      const rest = { ...parts, logger: logger('restapi'), healthProblem: () => this.healthProblem() }
      const links = {
        gateway: () => gatewayUrl(config, gatewayAddresses[0]),
        publicGateway: publicGateway(config.api),
        gatewaySection: config.api.gateway
      }
      const api = createRestApi({ ...rest, ...links, secret: config.cluster.secret }, restapi)
      await api.start()
      this.#listeners.defer(() => api.stop())
      this.#apiAddresses = api.addresses()
      this.#auditLog = api.auditLog
      const inside = createRestApi(rest, { ...forDatacenters(restapi), ui: false, publicUrl: '' })
      this.#listeners.defer(() => inside.stop())
      this.#inside.set('rest', inside.answer)
    }
    this.#listeners.use(serveLocalTokens(config.folder, this.#createLocalToken.bind(this), logger('service')))
    gatewayAddresses = await openForIpfsClients(this.#init, parts, this.#listeners, this.#auditLog)
    if (agent === undefined) return
    const { registry } = this
    const consul = await openDiscovery({ ...this.#init, ...parts, agent, registry }, this.#listeners)
    if (consul !== undefined) this.#inside.set('consul', consul)
    registerBuiltIn(
      { registry, agent, id, failure: parts.notReady },
      { api: this.#apiAddresses, gateway: gatewayAddresses }
    )
  }
}

function gatewayUrl({ api }: ServiceConfig, address: string | undefined): string | undefined {
  if (address === undefined) return undefined
  const scheme = api.gateway?.sslCertFile === undefined ? 'http' : 'https'
  return `${scheme}://${formatEndpoint(listenOptions(address))}`
}

/**
 * Opens the Pinning Service API, the IPFS proxy and the gateway, as far as they are configured.
 *
 * @returns the multiaddrs of the gateway
 */
async function openForIpfsClients(
  init: EndpointsInit,
  current: CurrentParts,
  parts: Listeners,
  fallbackAuditLog: AuditLog | undefined
): Promise<readonly string[]> {
  const { pinsvcapi, ipfsproxy, gateway } = init.config.api
  if (pinsvcapi !== undefined && pinsvcapi.httpListenMultiaddress.length > 0) {
    const { createPinningApi } = await import('../../api/pinning-service/pinning-api.ts')
    const logger = init.logger('pinsvcapi')
    const api = Object.assign(createPinningApi({ ...current, logger }, pinsvcapi), { fallbackAuditLog })
    await serveOptional(api, 'api.pinsvcapi', logger, parts)
  }
  if (ipfsproxy !== undefined && ipfsproxy.listenMultiaddress.length > 0) {
    const { createIpfsProxy } = await import('@quorate/kubo-api')
    const logger = init.logger('ipfsproxy')
    const node = init.config.ipfsConnector
    const hasKubo = node.kind === 'ipfshttp'
    // Kubo's secret is sent only if the proxy forwards to the same Kubo that the connector uses.
    const kuboSecret = hasKubo && node.nodeMultiaddress === ipfsproxy.nodeMultiaddress ? node.nodeAuthSecret : ''
    const scratchFolder = init.config.folder
    const proxy = createIpfsProxy({ ...current, logger, hasKubo, kuboSecret, scratchFolder }, ipfsproxy)
    proxy.fallbackAuditLog = fallbackAuditLog
    await serveOptional(proxy, 'api.ipfsproxy', logger, parts)
  }
  if (gateway === undefined || gateway.httpListenMultiaddress.length === 0) return []
  const { createGateway } = await import('@quorate/gateway')
  const logger = init.logger('gateway')
  return serveOptional(createGateway({ ...current, logger }, gateway), 'api.gateway', logger, parts)
}
