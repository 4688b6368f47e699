/**
 * Manages the services of this node, and runs their health checks. Definitions come from the configuration and from
 * callers of Consul's HTTP API. The service's `cluster/monitor/informers/services.ts` publishes them to the other
 * nodes.
 *
 * The definitions that callers register are written to a file, so that they survive a restart.
 */

import { isDeepStrictEqual } from 'node:util'
import { errorMessage, everyBeat, Lock, type Logger, type Startable } from '@quorate/base'
import { replaceFile } from '@quorate/base/disk'
import type {
  Check,
  CheckDefinition,
  CheckStatus,
  Definitions,
  NodeServices,
  Service,
  ServiceDefinition
} from '@quorate/config'
import { RegistryError } from './interfaces.ts'
import { isMaintenance, maintenanceCheck, maintenanceId } from './maintenance.ts'
import { readRegistered } from './registered-file.ts'
import { RunningCheck } from './running-check.ts'

/**
 * Maximum total size of this node's definitions and metadata, as JSON. The limit is low because every node keeps the
 * services of all other nodes.
 */
const MAX_DEFINED_CHARACTERS = 32 * 1024
const OWN_INTERVAL_MS = 1_000

/** A built-in service of this node, such as its REST API. */
export interface OwnService {
  readonly service: Service
  /** The reason why the service does not work, or undefined if it is healthy. */
  readonly failure: string | undefined
  /** Whether only this machine can reach the service. Such a service is not published to the other nodes. */
  readonly isLocal: boolean
}

export interface RegistryInit {
  /** The services and checks that the configuration defines. */
  readonly configured: Definitions
  /** The metadata of this node, which is published together with its services. */
  readonly nodeMeta?: Readonly<Record<string, string>>
  /** The path of the file that stores the definitions that callers have registered. */
  readonly file: string
  readonly logger: Logger
}

/**
 * The services and checks of this node. The methods that change them throw a {@link RegistryError} if they refuse the
 * change.
 */
export class ServiceRegistry implements Startable {
  readonly #init: RegistryInit
  #configured: Definitions
  #registered: Definitions = { services: [], checks: [] }
  #own: readonly OwnService[] = []
  readonly #running = new Map<string, RunningCheck>()
  readonly #listeners = new Set<() => void>()
  #current: NodeServices | undefined
  readonly #writing = new Lock()
  #ownTimer: Disposable | undefined
  #isStarted = false

  constructor(init: RegistryInit) {
    this.#init = init
    this.#configured = init.configured
  }

  /**
   * Loads the registered definitions from the file, and starts all checks.
   *
   * @throws {Error} if the file exists but cannot be opened. The file is then left untouched
   */
  async start(): Promise<void> {
    this.#registered = await readRegistered(this.#init.file, this.#init.logger)
    const size = this.#size(this.#registered)
    if (size > MAX_DEFINED_CHARACTERS) this.#init.logger.warn(`${tooLarge(size)}. Other nodes may not list them`)
    this.#isStarted = true
    this.#update()
  }

  async stop(): Promise<void> {
    this.#isStarted = false
    this.#ownTimer?.[Symbol.dispose]()
    for (const check of this.#running.values()) check.stop()
    this.#running.clear()
    await this.#writing.idle()
  }

  /**
   * Returns the services of this node and the current status of its checks. Returns the same object until something
   * changes.
   */
  current(): NodeServices {
    if (this.#current !== undefined) return this.#current
    const { nodeMeta = {} } = this.#init
    const services = [...this.#services(), ...this.#own].map(({ service }) => service)
    // A maintenance check can outlive its service, if the service was removed from the configuration. Such a check is
    // hidden.
    const isShown = (check: Check): boolean =>
      !isMaintenance(check) || check.serviceId === '' || services.some(({ id }) => id === check.serviceId)
    const checks = [...this.#running.values()].map((check) => check.current()).filter(isShown)
    this.#current = {
      services,
      checks: [...checks, ...this.#own.map(ownCheck)],
      ...(Object.keys(nodeMeta).length > 0 && { meta: nodeMeta })
    }
    return this.#current
  }

  /**
   * Returns what this node publishes to the other nodes. It omits the built-in services that only this machine can
   * reach.
   */
  published(): NodeServices {
    const hidden = new Set(this.#own.filter(({ isLocal }) => isLocal).map(({ service }) => service.id))
    const { services, checks, ...rest } = this.current()
    return {
      ...rest,
      services: services.filter(({ id }) => !hidden.has(id)),
      checks: checks.filter(({ serviceId }) => !hidden.has(serviceId))
    }
  }

  /** Returns the definitions that callers have registered, without the definitions from the configuration. */
  registered(): Definitions {
    return this.#registered
  }

  ttlCheckCount(): number {
    return [...this.#running.values()].filter(({ definition }) => definition.probe.type === 'ttl').length
  }

  /** Calls `listener` when a service or the status of a check has changed. */
  follow(listener: () => void): void {
    this.#listeners.add(listener)
  }

  /**
   * Sets the source of the built-in services.
   *
   * @param describe - returns the built-in services. It is called every second, because the node's health and addresses
   *   can change
   */
  setOwn(describe: () => readonly OwnService[]): void {
    const update = (): void => {
      const own = describe()
      if (isDeepStrictEqual(own, this.#own)) return
      this.#own = own
      this.#changed()
    }
    this.#ownTimer?.[Symbol.dispose]()
    this.#ownTimer = everyBeat(OWN_INTERVAL_MS, update)
    update()
  }

  /**
   * Replaces the definitions that come from the configuration. A check whose definition is unchanged keeps its status.
   */
  configure(configured: Definitions): void {
    this.#configured = configured
    if (this.#isStarted) this.#update()
  }

  /** Registers a service, replacing any registered service with the same ID. Resolves when the change is on disk. */
  async register(definition: ServiceDefinition): Promise<void> {
    const { id } = definition.service
    await this.#store(({ services, checks }) => ({
      services: [...services.filter(({ service }) => service.id !== id), definition],
      checks
    }))
  }

  async deregister(id: string): Promise<void> {
    await this.#store(({ services, checks }) => {
      const left = services.filter(({ service }) => service.id !== id)
      if (left.length === services.length) throw this.#notRegistered(id)
      return { services: left, checks: checks.filter(({ serviceId }) => serviceId !== id) }
    })
  }

  async registerCheck(definition: CheckDefinition): Promise<void> {
    const { id, serviceId } = definition
    if (serviceId !== '' && !this.current().services.some((service) => service.id === serviceId))
      throw new RegistryError(
        'unknown',
        `Unknown service ID ${JSON.stringify(serviceId)} for check ID ${JSON.stringify(id)}`
      )
    await this.#store((registered) => {
      const { services, checks } = withoutCheck(registered, id)
      return { services, checks: [...checks, definition] }
    })
  }

  async deregisterCheck(id: string): Promise<void> {
    await this.#store((registered) => {
      const all = [...registered.services.flatMap(({ checks }) => checks), ...registered.checks]
      if (!all.some((check) => check.id === id)) throw unknownCheck(id)
      return withoutCheck(registered, id)
    })
  }

  /**
   * Marks a service as critical until `endMaintenance` is called. An empty `serviceId` marks the whole node. Resolves
   * when the change is on disk.
   */
  async startMaintenance(serviceId: string, reason: string): Promise<void> {
    const check = maintenanceCheck(serviceId, reason)
    await this.#store((registered) => {
      this.#expectService(serviceId)
      // As in Consul, starting maintenance a second time does not replace the original reason.
      if (registered.checks.some(({ id }) => id === check.id)) return registered
      return { ...registered, checks: [...registered.checks, check] }
    })
  }

  async endMaintenance(serviceId: string): Promise<void> {
    this.#expectService(serviceId)
    await this.#store((registered) => withoutCheck(registered, maintenanceId(serviceId)))
  }

  #expectService(id: string): void {
    if (id !== '' && !this.current().services.some((service) => service.id === id)) throw this.#notRegistered(id)
  }

  /**
   * Records the status that a service reports for its own TTL check.
   *
   * @throws {RegistryError} if the check does not exist, or has no `ttl`
   */
  report(id: string, status: CheckStatus, output: string): void {
    const check = this.#running.get(id)
    if (check === undefined) throw unknownCheck(id)
    if (!check.report({ status, output }))
      throw new RegistryError('invalid', `CheckID ${JSON.stringify(id)} does not have associated TTL`)
  }

  #notRegistered(id: string): RegistryError {
    if (this.current().services.some((service) => service.id === id))
      return new RegistryError('invalid', `service ${JSON.stringify(id)} belongs to this node or to its configuration`)
    return new RegistryError(
      'unknown',
      `Unknown service ID ${JSON.stringify(id)}. Ensure that the service ID is passed, not the service name.`
    )
  }

  /** Returns the configured and the registered services. If both have the same ID, the configured service wins. */
  #services(): readonly ServiceDefinition[] {
    const { services } = this.#configured
    const ids = new Set(services.map(({ service }) => service.id))
    return [...services, ...this.#registered.services.filter(({ service }) => !ids.has(service.id))]
  }

  /**
   * Applies a change to the registered definitions. Changes run one at a time, and each is written to disk before it
   * takes effect.
   */
  async #store(change: (registered: Definitions) => Definitions): Promise<void> {
    await this.#writing.run(async () => {
      if (!this.#isStarted) throw new RegistryError('invalid', 'this node is starting or stopping')
      const next = change(this.#registered)
      const size = this.#size(next)
      // A change that does not increase the size is always allowed. The configuration may have grown past the limit,
      // and it must still be possible to remove a service then.
      if (size > MAX_DEFINED_CHARACTERS && size > this.#size(this.#registered))
        throw new RegistryError('invalid', tooLarge(size))
      await replaceFile(this.#init.file, `${JSON.stringify(next)}\n`, { mode: 0o600 })
      this.#registered = next
      if (this.#isStarted) this.#update()
    })
  }

  #size(registered: Definitions): number {
    const { services, checks } = this.#configured
    return JSON.stringify([registered, services, checks, this.#init.nodeMeta]).length
  }

  /**
   * Makes the running checks match the definitions. New checks are started, removed checks are stopped, and changed
   * checks are restarted.
   */
  #update(): void {
    const wanted = new Map(
      [...this.#services().flatMap(({ checks }) => checks), ...this.#configured.checks, ...this.#registered.checks].map(
        (definition) => [definition.id, definition]
      )
    )
    for (const [id, check] of this.#running) {
      if (JSON.stringify(wanted.get(id)) === JSON.stringify(check.definition)) continue
      check.stop()
      this.#running.delete(id)
    }
    for (const [id, definition] of wanted) if (!this.#running.has(id)) this.#running.set(id, this.#run(definition))
    this.#changed()
  }

  #run(definition: CheckDefinition): RunningCheck {
    return new RunningCheck(definition, {
      onResult: ({ id, status, output }, isNew) => {
        this.#current = undefined
        if (!isNew) return
        this.#init.logger.info({ check: id, status }, `the status of a check changed: ${output}`)
        this.#changed()
      },
      onCriticalTooLong: () => this.#removeCritical(definition.serviceId)
    })
  }

  #removeCritical(serviceId: string): void {
    const { logger } = this.#init
    this.deregister(serviceId).then(
      () => logger.info({ service: serviceId }, 'removed a service that was critical for too long'),
      (error: unknown) => logger.debug({ service: serviceId, error: errorMessage(error) }, 'cannot remove a service')
    )
  }

  #changed(): void {
    this.#current = undefined
    for (const listener of this.#listeners) listener()
  }
}

function withoutCheck({ services, checks }: Definitions, id: string): Definitions {
  const others = (list: readonly CheckDefinition[]) => list.filter((check) => check.id !== id)
  return { services: services.map((entry) => ({ ...entry, checks: others(entry.checks) })), checks: others(checks) }
}

const unknownCheck = (id: string): RegistryError =>
  new RegistryError(
    'unknown',
    `Unknown check ID ${JSON.stringify(id)}. Ensure that the check ID is passed, not the check name.`
  )

const tooLarge = (size: number): string =>
  `the services and the metadata of this node would take ${size} characters, and may have ${MAX_DEFINED_CHARACTERS}`

function ownCheck({ service, failure }: OwnService): Check {
  return {
    id: `service:${service.id}`,
    name: `Service '${service.name}' check`,
    status: failure === undefined ? 'passing' : 'critical',
    notes: '',
    output: failure ?? '',
    serviceId: service.id
  }
}
