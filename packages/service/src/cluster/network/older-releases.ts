/**
 * Finds the connected peers whose release is too old for this one (decision 0097). `peer-rpc.ts` and the Raft transport
 * refuse them. Their connections stay open, so that `members` and `peers ls` still show their versions.
 *
 * A peer names its release in libp2p's identify protocol. A peer that names another program there is too old as well.
 */

import type { Libp2p } from '@libp2p/interface'
import { nameOfPeer } from '../peer-names.ts'

const OLDEST_RELEASE = '0.26.0'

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
  `${who} runs ${release}, and the upgraded peers work only with ${OLDEST_RELEASE} and later. Upgrade it too, and all other older peers, without waiting for any of them to be ready. Nothing is lost meanwhile`

/** Describes the release of an agent that is too old. */
function tooOldRelease(agent: string): string | undefined {
  if (!agent.startsWith(agentOf(''))) return 'an older release'
  const version = agent.slice(agentOf('').length, 64)
  return isTooOld(version) ? `release ${version}` : undefined
}

export interface OlderReleasesInit {
  readonly libp2p: Libp2p
  /** The protocols whose open streams end when a peer is refused. */
  readonly protocols: readonly string[]
  readonly report: (peer: string, message: string) => void
}

/** The feature level that a server supports according to its Raft hello, and the level that the cluster needs. */
export interface Levels {
  readonly supported: number
  readonly needed: number
}

export class OlderReleases {
  readonly #report: OlderReleasesInit['report']
  /** The release of each connected peer that is too old. */
  readonly #releases = new Map<string, string>()

  /** Its listeners end with the host. */
  constructor({ libp2p, protocols, report }: OlderReleasesInit) {
    this.#report = report
    libp2p.addEventListener('peer:disconnect', ({ detail }) => this.#releases.delete(detail.toString()))
    libp2p.addEventListener('peer:identify', ({ detail: { peerId, agentVersion = '' } }) => {
      const peer = peerId.toString()
      const release = tooOldRelease(agentVersion)
      const connections = libp2p.getConnections(peerId)
      // An upgraded peer can connect again before its old connection has closed.
      if (release === undefined || connections.length === 0) return void this.#releases.delete(peer)
      this.#releases.set(peer, release)
      const refusal = new Error(this.refusalOf(peer))
      for (const stream of connections.flatMap(({ streams }) => streams))
        if (protocols.includes(stream.protocol)) stream.abort(refusal)
    })
  }

  /** Returns why a peer is refused, or undefined if it is not. */
  refusalOf(peer: string, levels?: Levels): string | undefined {
    const release = this.#releases.get(peer)
    let message: string
    if (release !== undefined) message = tooOldMessage(nameOfPeer(peer), release)
    else if (levels !== undefined && levels.supported < levels.needed)
      message = `${nameOfPeer(peer)} runs an older release with feature level ${levels.supported}, and the cluster needs level ${levels.needed}. Upgrade it too. Nothing is lost meanwhile`
    else return undefined
    this.#report(peer, message)
    return message
  }
}
