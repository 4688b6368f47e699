/**
 * Decides which rights a peer has. Storing members know the cluster secret, so in an invitation-only cluster the secret
 * alone gives no rights. Rights come from the replicated state and from the configuration of this node. They never
 * depend on what a peer says about itself.
 *
 * @see docs/decisions/0049-members-that-only-store.md
 */

import { errorMessage, everyBeat, type Logger } from '@quorate/base'
import type { PeerIdString, StoringCopies } from '@quorate/client/api'
import type { ClusterSection, ServiceConfig } from '@quorate/config'
import { readInviteOnly, writeInviteOnly } from '../../node/data-folder/invite-only-file.ts'
import type { PeerLimit } from '../rpc/allow-lists.ts'

/** How often `invite-only.json` is compared with the replicated state, and rewritten if it differs. */
const SAVE_INTERVAL_MS = 1_000

/**
 * The rights of a peer. `full` means the rights of an ordinary server or client. The other values mark a storing
 * member.
 */
export type Rights = 'full' | StoringCopies

/** Reads rights from the replicated state, which a server stores and a client receives. */
export interface RightsSource {
  /** Returns the rights of a member or of an admitted peer, and undefined for any other peer. */
  rightsOf(peer: PeerIdString): Rights | undefined
  /**
   * Returns the members with full rights. Returns undefined unless the state says that the cluster is invitation-only.
   */
  invitedMembers(): readonly PeerIdString[] | undefined
  isInviteOnly(): boolean
}

export interface TrustInit {
  readonly config: ServiceConfig
  /**
   * The peers that the operator has named for the first start. Like the peers in `invite-only.json`, they are trusted
   * only until the replicated state is known.
   */
  readonly firstPeers: readonly PeerIdString[]
  /** Called when peers may have lost rights. */
  readonly onChange: () => void
  readonly logger: Logger
}

export const configuresInviteOnly = ({ inviteOnly, storingPeers, role }: ClusterSection): boolean =>
  inviteOnly || storingPeers.length > 0 || role === 'storing'

export class Trust {
  readonly #init: TrustInit
  readonly #first: ReadonlySet<PeerIdString>
  #isInviteOnly: boolean
  #source: RightsSource | undefined
  /** The members that `invite-only.json` lists, joined by commas. */
  #saved: string | undefined
  #saving: Promise<void> | undefined
  #isFailing = false
  #timer: Disposable | undefined

  private constructor(init: TrustInit, remembered: readonly PeerIdString[] | undefined) {
    this.#init = init
    this.#first = new Set([...init.firstPeers, ...(remembered ?? [])])
    this.#isInviteOnly = remembered !== undefined || configuresInviteOnly(init.config.cluster)
    this.#saved = remembered?.join()
  }

  static async open(init: TrustInit): Promise<Trust> {
    const remembered = await readInviteOnly(init.config.folder).catch((error: unknown) => {
      init.logger.warn(`${errorMessage(error)}. The cluster will tell its members again`)
      return []
    })
    return new Trust(init, remembered)
  }

  follow(source: RightsSource): void {
    this.#source = source
    this.#timer ??= everyBeat(SAVE_INTERVAL_MS, () => this.#save())
  }

  async stop(): Promise<void> {
    this.#timer?.[Symbol.dispose]()
    await this.#saving
    this.#save()
    await this.#saving
  }

  /**
   * Returns whether the cluster is invitation-only. Once true, it stays true, because former storing members still know
   * the secret.
   */
  isInviteOnly(): boolean {
    this.#isInviteOnly ||= this.#source?.isInviteOnly() === true
    return this.#isInviteOnly
  }

  rightsOf(peer: PeerIdString): Rights | undefined {
    const { storingPeers, countStoringPeers, trustedPeers } = this.#init.config.cluster
    const replicated = this.#source?.rightsOf(peer)
    if (replicated !== undefined) return replicated
    if (storingPeers.includes(peer)) return countStoringPeers ? 'counted' : 'uncounted'
    const isFirst = this.#first.has(peer) && this.#source?.isInviteOnly() !== true
    return isFirst || trustedPeers.includes(peer) ? 'full' : undefined
  }

  /**
   * Returns how the calls of a peer are limited. Returns undefined for a peer with full rights, and for any peer in a
   * cluster where the secret is enough to join.
   */
  limitOf(peer: PeerIdString): PeerLimit | undefined {
    const rights = this.rightsOf(peer)
    if (rights === undefined) return this.isInviteOnly() ? 'uninvited' : undefined
    return rights === 'full' ? undefined : 'storing'
  }

  #save(): void {
    const { config, logger, onChange } = this.#init
    const members = this.#source?.invitedMembers()
    if (members === undefined || members.join() === this.#saved || this.#saving !== undefined) return
    onChange()
    this.#saving = writeInviteOnly(config.folder, members)
      .then(
        () => {
          this.#saved = members.join()
          this.#isFailing = false
        },
        (error: unknown) => {
          if (!this.#isFailing) logger.error({ error: errorMessage(error) }, 'cannot write invite-only.json')
          this.#isFailing = true
        }
      )
      .finally(() => {
        this.#saving = undefined
      })
  }
}

/** Returns the error message for a peer that knows the secret but has not been admitted. */
export const notInvited = (peer: PeerIdString): string =>
  `this cluster admits by invitation only, and ${peer} has none. On a member, run: quorate-ctl peers invite --peer ${peer}`
