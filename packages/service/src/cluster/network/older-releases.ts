/**
 * Finds the connected peers whose release is too old for this one (decision 0097). `peer-rpc.ts` and the Raft transport
 * refuse them. Their connections stay open, so that `peers ls` can still show their versions.
 *
 * A peer names its release in libp2p's identify protocol. Releases up to 0.21.1 do not, and are asked instead. They
 * answer only once they have started, and a supported one needs other calls to start. So a peer is refused only from
 * its answer on, and until it disconnects.
 */

import type { IdentifyResult, Libp2p, PeerId } from '@libp2p/interface'
import { Backoff, Tasks, Wakeup } from '@quorate/base'
import { nameOfPeer } from '../peer-names.ts'

const OLDEST_RELEASE = '0.16.1'
/** The feature level that `OLDEST_RELEASE` supports. A server with a lower one need not be asked. */
const OLDEST_LEVEL = 11
const IDENTIFY_MS = 5_000
const PAUSE_MS = { first: 50, longest: 2_000 } as const

export const agentOf = (version: string): string => `quorate/${version}`

export function isTooOld(version: string | undefined): boolean {
  const numbers = /^\d+\.\d+\.\d+/.exec(version ?? '')?.[0]
  if (numbers === undefined) return false
  const oldest = OLDEST_RELEASE.split('.')
  const differences = numbers.split('.').map((number, at) => Number(number) - Number(oldest[at]))
  return (differences.find((difference) => difference !== 0) ?? 0) < 0
}

/** Both sides log this text. @param release - such as `release 0.12.2` */
export const tooOldMessage = (who: string, release: string): string =>
  `${who} runs ${release}, and the upgraded peers work only with ${OLDEST_RELEASE} and later. Upgrade it too. Nothing is lost meanwhile`

export interface OlderReleasesInit {
  readonly libp2p: Libp2p
  readonly askVersion: (peer: string, signal: AbortSignal) => Promise<string>
  /** The protocols whose open streams end when a peer is refused. */
  readonly protocols: readonly string[]
  readonly report: (peer: string, message: string) => void
}

interface Connected {
  readonly left: AbortController
  readonly identified: Wakeup
  version?: string | undefined
}

export class OlderReleases {
  readonly #init: OlderReleasesInit
  readonly #tasks = new Tasks()
  readonly #peers = new Map<string, Connected>()

  constructor(init: OlderReleasesInit) {
    this.#init = init
  }

  start(): void {
    const { libp2p } = this.#init
    const onDisconnect = ({ detail }: CustomEvent<PeerId>): void => {
      this.#peers.get(detail.toString())?.left.abort()
      this.#peers.delete(detail.toString())
    }
    const onIdentify = ({ detail: { peerId, agentVersion = '' } }: CustomEvent<IdentifyResult>): void => {
      const state = this.#peers.get(peerId.toString())
      if (state === undefined) return
      // A restarted peer can connect again before its old connection has closed.
      state.version = agentVersion.startsWith(agentOf('')) ? agentVersion.slice(agentOf('').length, 64) : undefined
      state.identified.wake()
    }
    libp2p.addEventListener('peer:connect', ({ detail }) => this.#watch(detail))
    libp2p.addEventListener('peer:disconnect', onDisconnect)
    libp2p.addEventListener('peer:identify', onIdentify)
    for (const peer of libp2p.getPeers()) this.#watch(peer)
  }

  /** The listeners end with the host. */
  stop(): Promise<void> {
    for (const { left } of this.#peers.values()) left.abort()
    return this.#tasks.stop()
  }

  /**
   * Returns why a peer is refused, or undefined if it is not.
   *
   * @param featureLevel - the highest level that a server supports, from its Raft hello
   */
  refusalOf(peer: string, featureLevel = OLDEST_LEVEL): string | undefined {
    const version = this.#peers.get(peer)?.version
    if (featureLevel >= OLDEST_LEVEL && !isTooOld(version)) return undefined
    const message = tooOldMessage(nameOfPeer(peer), isTooOld(version) ? `release ${version}` : 'an older release')
    this.#init.report(peer, message)
    return message
  }

  #watch(id: PeerId): void {
    const { libp2p, askVersion, protocols } = this.#init
    const peer = id.toString()
    if (this.#peers.has(peer)) return
    const state: Connected = { left: new AbortController(), identified: new Wakeup() }
    this.#peers.set(peer, state)
    this.#tasks.run(async () => {
      const { signal } = state.left
      for (let waitMs: number | undefined = IDENTIFY_MS; !signal.aborted; waitMs = undefined) {
        await state.identified.wait(waitMs, signal)
        const backoff = new Backoff(PAUSE_MS.first, PAUSE_MS.longest)
        while (state.version === undefined && !signal.aborted) {
          const version = await askVersion(peer, signal).catch(() => undefined)
          state.version ??= version?.slice(0, 64)
          if (state.version === undefined) await backoff.wait(signal)
        }
        const refusal = this.refusalOf(peer)
        if (refusal === undefined) continue
        for (const stream of libp2p.getConnections(id).flatMap(({ streams }) => streams))
          if (protocols.includes(stream.protocol)) stream.abort(new Error(refusal))
      }
    })
  }
}
