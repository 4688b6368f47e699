/**
 * The rules that this peer obeys: for each, the stricter of its own file and the last policy that it has learned from
 * the cluster. It exists for the whole process, because the APIs and the IPFS node start before the peer has a role.
 * `features/policy/` keeps it up to date.
 */

import { isDeepStrictEqual } from 'node:util'
import { errorMessage, Lock, type Logger, pause, untilAborted } from '@quorate/base'
import { type PolicyRules, strictestRules } from '@quorate/client/api'
import type { ServiceConfig } from '@quorate/config'
import { type AnonymousAccess, areApisClosed } from '@quorate/http'
import { readPolicyFile, type SavedPolicy, writePolicyFile } from '../../node/data-folder/policy-file.ts'

type Rules = { readonly [Name in keyof PolicyRules]-?: NonNullable<PolicyRules[Name]> }

/** The policy under which a peer's own file decides. */
const LOOSEST: Rules = { isPrivate: false, closeApis: false, keepRemovedMs: 0 }

/** Returns the rules that a configuration states. Kubo is never private, because this peer cannot know that it is. */
const rulesInFile = ({ ipfsConnector, api, cluster }: ServiceConfig): Rules => ({
  isPrivate: ipfsConnector.kind === 'embedded' && ipfsConnector.network === 'private',
  closeApis: areApisClosed(api),
  keepRemovedMs: Math.min(Math.ceil(cluster.keepRemovedMs), Number.MAX_SAFE_INTEGER)
})

export class PeerPolicy {
  readonly file: Rules
  readonly hasKubo: boolean
  /** The API sections of the configuration, changed so that they obey the policy. */
  readonly api: ServiceConfig['api']
  /** Set once the peer has been READY, so that callers no longer expect a missing policy to arrive soon. */
  hasStarted = false
  /** The rules that an admin has chosen, as far as this process has heard. */
  chosen: readonly string[] = []
  /** Whether this process has heard that the cluster has a policy. */
  isDecided = false
  readonly #folder: string
  readonly #logger: Logger
  readonly #saving = new Lock()
  readonly #listeners = new Set<() => Promise<void> | undefined>()
  #learned: SavedPolicy = LOOSEST
  #saved: SavedPolicy | undefined = LOOSEST
  #obeyed: Promise<unknown> = Promise.resolve()

  constructor(config: ServiceConfig, logger: Logger) {
    this.file = rulesInFile(config)
    this.hasKubo = config.ipfsConnector.kind !== 'embedded'
    this.#folder = config.folder
    this.#logger = logger
    const access = (whenClosed: AnonymousAccess) => (): AnonymousAccess => {
      const { closeApis } = this.#learned
      if (closeApis === undefined) return this.hasStarted ? 'local' : 'starting'
      return closeApis ? whenClosed : 'open'
    }
    const guarded = <T>(section: T, whenClosed: AnonymousAccess = 'closed'): T =>
      section && { ...section, anonymousAccess: access(whenClosed), adminGroup: config.cluster.adminGroup }
    const { restapi, ipfsproxy, pinsvcapi, consul, gateway } = config.api
    this.api = {
      ...config.api,
      restapi: guarded(restapi),
      ipfsproxy: guarded(ipfsproxy),
      pinsvcapi: guarded(pinsvcapi),
      consul: guarded(consul),
      gateway: guarded(gateway, 'open')
    }
  }

  /**
   * Reads the saved policy. A peer outside a cluster keeps only its strict rules, because it may join another cluster.
   *
   * The file is written before the peer joins, so that a new member is never taken for an upgraded one.
   *
   * @param isMember - whether the folder belongs to a member. A member without the file is from an earlier release
   */
  async load(isMember: boolean): Promise<void> {
    let isDamaged = false
    this.#saved = await readPolicyFile(this.#folder).catch((error: unknown) => {
      this.#logger.warn(`${errorMessage(error)}. This peer serves no strangers until it has learned the policy again`)
      isDamaged = true
      return undefined
    })
    const saved = this.#saved ?? (isMember && !isDamaged ? LOOSEST : {})
    this.#learned = isMember ? saved : Object.fromEntries(Object.entries(saved).filter(([, value]) => value))
    await this.#save()
  }

  /** The last policy of the cluster. A rule is missing if this peer has never learned it. */
  get learned(): SavedPolicy {
    return this.#learned
  }

  /** Whether the embedded IPFS node stays out of the public network. Always false with Kubo. */
  get isPrivate(): boolean {
    return !this.hasKubo && (this.file.isPrivate || (this.#learned.isPrivate ?? true))
  }

  get keepRemovedMs(): number {
    return Math.max(this.file.keepRemovedMs, this.#learned.keepRemovedMs ?? 0)
  }

  get obeyed(): Rules {
    const closeApis = this.file.closeApis || this.#learned.closeApis === true
    return { isPrivate: this.isPrivate, closeApis, keepRemovedMs: this.keepRemovedMs }
  }

  /** Lets the peer's own file decide the rules that it has never learned, because it is forming a new cluster. */
  found(): void {
    this.learn({ ...this.#learned, ...strictestRules(LOOSEST, this.#learned) })
  }

  /** Obeys and saves a policy. */
  learn(policy: SavedPolicy): void {
    if (isDeepStrictEqual(policy, this.#learned)) return
    const before = this.obeyed
    this.#learned = policy
    if (!isDeepStrictEqual(before, this.obeyed)) this.#logger.info(this.obeyed, 'obeying the policy of the cluster')
    this.#obeyed = Promise.all([this.#save(), ...[...this.#listeners].map((listener) => listener())])
  }

  /** Resolves when the listeners have applied the last policy. @returns whether that policy is on disk too */
  async whenObeyed(signal: AbortSignal): Promise<boolean> {
    await untilAborted(this.#obeyed, signal)
    return await this.#save()
  }

  /** Waits briefly for the first policy, if only that keeps the IPFS node out of the public network. */
  async whenNetworkKnown(timeoutMs: number, signal: AbortSignal): Promise<void> {
    const endMs = performance.now() + timeoutMs
    const isUnknown = (): boolean => this.isPrivate && !this.file.isPrivate && this.#learned.isPrivate === undefined
    while (isUnknown() && performance.now() < endMs && (await pause(10, signal)));
  }

  /** @param listener - applies the changed rules, and must not reject */
  watch(listener: () => Promise<void> | undefined): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  /** A failure is only logged, because a peer must keep working on a full disk. */
  #save(): Promise<boolean> {
    return this.#saving.run(async () => {
      const policy = this.#learned
      try {
        if (!isDeepStrictEqual(policy, this.#saved)) await writePolicyFile(this.#folder, policy)
        this.#saved = policy
        return true
      } catch (error) {
        this.#logger.warn({ error: errorMessage(error) }, 'cannot save the policy of the cluster')
        return false
      }
    })
  }
}
