/**
 * Asks the members whether they hold a block publicly, privately or not at all. `pins/requests/pin-privacy.ts` decides
 * with the answers whether a new pin is private, and whether strangers may be asked for a block.
 */

import { type AbortOptions, CallGroups, Deadline, errorCode, orUndefined, Semaphore } from '@quorate/base'
import type { CidString, PeerIdString } from '@quorate/client/api'
import { type IpfsConnector, type Visibility, visibilities } from '@quorate/ipfs'
import { inlineBytes, linksOf, parseCid } from '@quorate/ipfs/dag'
import type { Members } from '@quorate/ports'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { MAX_CIDS } from '../../cluster/rpc/schemas.ts'

/** How long a member may take to answer, in addition to the measured slowness of the cluster. */
const ANSWER_MS = 2000
/** A member that has not answered is left out for this long, so that a hung member does not delay every pin. */
const SKIP_MS = 5000
const CONCURRENT_SURVEYS = 4

export interface VisibilitySurveyComponents {
  readonly id: PeerIdString
  readonly members: Pick<Members, 'list'>
  readonly rpc: Pick<PeerRpc, 'call'>
  readonly connector: Pick<IpfsConnector, 'embedded'>
  readonly slackMs: () => number
}

/** Which members have taken part in a survey. A member with Kubo is in neither set, because it knows no privacy. */
export interface Turnout {
  readonly answered: ReadonlySet<PeerIdString>
  readonly silent: ReadonlySet<PeerIdString>
}

export interface Surveyed extends Turnout {
  /** The answer with the highest precedence. */
  readonly visibility: Visibility
  /** The members that hold the block privately. */
  readonly privateAt: readonly PeerIdString[]
}

type Answers = ReadonlyMap<PeerIdString, ReadonlyMap<CidString, Visibility>>

/** Answers the call `Ipfs.visibility`. The list is empty for Kubo. */
export const visibilityHere = async (
  { embedded }: VisibilitySurveyComponents['connector'],
  cids: readonly CidString[],
  call: AbortOptions
): Promise<Visibility[]> => [...((await embedded?.privacy?.visibilityOf(cids, call)) ?? [])]

export class VisibilitySurvey {
  readonly #parts: VisibilitySurveyComponents
  readonly #groups: CallGroups<CidString, Turnout & { readonly answers: Answers }>
  readonly #skippedUntilMs = new Map<PeerIdString, number>()

  constructor(components: VisibilitySurveyComponents) {
    this.#parts = components
    const surveys = new Semaphore(CONCURRENT_SURVEYS)
    const limits = { maxItems: MAX_CIDS, maxBytes: Infinity, bytesOf: () => 0 }
    this.#groups = new CallGroups((cids, signal) => surveys.run(() => this.#askAll(cids(), signal)), limits)
  }

  /** A block that is inlined in its CID is private if one of its links is. */
  async of(cid: CidString, call: AbortOptions): Promise<Surveyed> {
    const parsed = parseCid(cid)
    const bytes = inlineBytes(parsed)
    if (bytes !== undefined) {
      const links = orUndefined(() => linksOf(parsed, bytes)) ?? []
      const below = await Promise.all(links.map((link) => this.of(link.toString(), call)))
      const found = (wanted: Visibility) => below.find(({ visibility }) => visibility === wanted)
      const nobody = new Set<PeerIdString>()
      const own = { visibility: 'public', privateAt: [], answered: nobody, silent: nobody } as const
      return found('private') ?? found('absent') ?? own
    }
    const { answers, ...turnout } = await this.#groups.add(cid, call.signal)
    const saying = (wanted: Visibility) => [...answers.keys()].filter((peer) => answers.get(peer)!.get(cid) === wanted)
    const visibility = visibilities.find((one) => saying(one).length > 0) ?? 'absent'
    return { ...turnout, visibility, privateAt: saying('private') }
  }

  async #askAll(cids: readonly CidString[], signal: AbortSignal): Promise<Turnout & { answers: Answers }> {
    const { id: self, members, slackMs } = this.#parts
    const [answers, silent] = [new Map<PeerIdString, Map<CidString, Visibility>>(), new Set<PeerIdString>()]
    using deadline = new Deadline(ANSWER_MS + slackMs(), signal)
    for (const [peer, untilMs] of this.#skippedUntilMs)
      if (untilMs < performance.now()) this.#skippedUntilMs.delete(peer)
    // A storing member could call a private block public. Every write also has a copy on a full member.
    const asked = members.list().filter(({ holdsPins, storing }) => holdsPins && storing === undefined)
    const ask = async ({ id, status }: (typeof asked)[number]): Promise<void> => {
      if (id !== self && (status !== 'alive' || this.#skippedUntilMs.has(id))) return void silent.add(id)
      try {
        const answer = await this.#ask(id, cids, { signal: deadline.signal })
        if (answer.length === cids.length) answers.set(id, new Map(cids.map((cid, at) => [cid, answer[at]!])))
      } catch (error) {
        // For 0.26.0: it lacks this call, and gives strangers all that it has.
        if (errorCode(error) === 'unknown-method') return
        silent.add(id)
        if (deadline.signal.aborted && !signal.aborted) this.#skippedUntilMs.set(id, performance.now() + SKIP_MS)
      }
    }
    await Promise.all(asked.map(ask))
    return { answers, answered: new Set(answers.keys()), silent }
  }

  #ask(peer: PeerIdString, cids: readonly CidString[], call: AbortOptions): Promise<readonly Visibility[]> {
    const { id, rpc, connector } = this.#parts
    if (peer === id) return visibilityHere(connector, cids, call)
    return rpc.call(peer, rpcMethods.ipfs.visibility, { cids: [...cids] }, call)
  }
}
