/**
 * Decides on a server whether a requested pin is private, and whether strangers may be asked for a block (decision
 * 0108). Both depend on whether the cluster holds the content only privately. Owners' pins use it too.
 */

import type { AbortOptions } from '@quorate/base'
import {
  ApiError,
  type CidString,
  isPrivate,
  isPrivateByDefault,
  isWithheld,
  type PeerIdString,
  type Pin,
  type PinOptions,
  type PinRequest,
  readShareId
} from '@quorate/client/api'
import type { Members } from '@quorate/ports'
import type { PrivacySwitch } from '../../cluster/consensus/privacy-switch.ts'
import type { PinsetState } from '../../state/pinset-state.ts'
import type { Turnout, VisibilitySurvey } from '../copies/visibility-survey.ts'
import { memberIn, requirePrivateHolder } from '../holders.ts'
import { concerns } from '../tracker/decide.ts'

export interface PinPrivacyComponents {
  readonly state: Pick<PinsetState, 'policy' | 'trees' | 'get' | 'list'>
  readonly survey: Pick<VisibilitySurvey, 'of'>
  /** @default every member may hold private content */
  readonly members?: Members
  readonly privacySwitch: Pick<PrivacySwitch, 'tryOn' | 'require'>
  /** Whether a holder confirms a complete copy of a pin. */
  readonly hasCopy: (pin: Pin, call: AbortOptions) => Promise<boolean>
}

/** The claims that a request builds on. */
export interface EarlierClaims {
  /** The requester's present claim on the CID. */
  readonly own: Pin | undefined
  /** The pin that the request updates or replaces. */
  readonly source: Pin | undefined
  /** An upload that states no privacy is public, unless `own` is private. */
  readonly isUpload?: boolean
}

type Privacy = Pick<PinOptions, 'private' | 'isForeign'>

/** How the cluster holds a block. It is `unknown` if no member that has answered has it, but another one may. */
type Holding = 'public' | 'private' | 'elsewhere' | 'unknown'

export class PinPrivacy {
  readonly #parts: PinPrivacyComponents
  /** The last search for a private pin of which only silent members have a copy. */
  #search: { readonly turnout: string; readonly found: Promise<Pin | undefined> } | undefined

  constructor(components: PinPrivacyComponents) {
    this.#parts = components
  }

  /** Implements `Pins.mayReveal`. */
  async mayReveal(cid: CidString, call: AbortOptions): Promise<boolean> {
    const holding = await this.#holdingOf(cid, call)
    return holding === 'public' || holding === 'elsewhere'
  }

  /**
   * Returns the request with the privacy that its pin gets.
   *
   * @throws {ApiError} `not-ready` if the content may be private, but its holders do not answer
   * @throws {FeatureOffError} if the pin would be private, and a server cannot keep it so
   */
  async decide<R extends PinRequest>(request: R, earlier: EarlierClaims, call: AbortOptions): Promise<R> {
    const { own } = earlier
    const privacy = await this.#privacyOf(request, earlier, call)
    const options = { ...request.options, isForeign: undefined, ...privacy }
    // For 0.26.0: a pin with the marks of a tree cannot say yet that it is public.
    const hasMarks = [{ ...options, cid: request.cid }, own].some((pin) => pin && isPrivateByDefault(pin))
    if (hasMarks && !(await this.#parts.privacySwitch.tryOn(call))) options.private = undefined
    const isSame = own !== undefined && isPrivate(own) === (privacy.private ?? true)
    const others = request.stated?.filter((name) => name !== 'private')
    return { ...request, options, stated: others && (isSame ? others : [...others, 'private']) }
  }

  /**
   * Prepares a request whose privacy is settled, such as a mirror's copy or a pin from an export.
   *
   * @throws {FeatureOffError} if the pin is private, and a server cannot keep it so
   */
  async admit<O extends PinOptions>(cid: CidString, options: O, call: AbortOptions): Promise<O> {
    const { privacySwitch } = this.#parts
    const isByDefault = isPrivateByDefault({ ...options, cid })
    if (options.private === undefined || !(options.private || isByDefault)) return options
    if (await privacySwitch.tryOn(call)) return options
    // For 0.26.0: such a pin is private without saying so.
    if (isByDefault) return { ...options, private: undefined }
    await privacySwitch.require(`${cid || 'content'} cannot get a private pin`, call)
    return options
  }

  async #privacyOf({ cid, options }: PinRequest, earlier: EarlierClaims, call: AbortOptions): Promise<Privacy> {
    const { own, source, isUpload = false } = earlier
    const { privacySwitch } = this.#parts
    const isShare = readShareId(cid) !== undefined
    if (isShare && options.private === false)
      throw new ApiError('bad-request', `${cid} is a share, which is never public`)
    if (options.private === false) return { private: false }
    if (own !== undefined && (isPrivate(own) || options.private === undefined))
      return { private: own.private ?? (isPrivate(own) ? undefined : false), isForeign: own.isForeign }
    const isAsked = isShare || (options.private ?? (source !== undefined && isPrivate(source)))
    if (!isAsked && (isUpload || !this.hasPrivateContent)) return { private: false }
    const holding = await this.#holdingOf(cid, call, isAsked)
    if (holding === 'unknown' && !isAsked) throw unknownPrivacy(cid)
    if (holding !== 'private' && !isAsked) return { private: false }
    // For 0.26.0: a share is private without saying so.
    if (isShare && !(await privacySwitch.tryOn(call))) return { private: undefined }
    await privacySwitch.require(`${cid} cannot get a private pin`, call)
    if (this.#parts.members !== undefined) requirePrivateHolder(this.#parts.members)
    const isForeign = holding === 'elsewhere' || (holding === 'public' && (await this.#isUnfinished(cid, call)))
    return { private: true, isForeign: isForeign || undefined }
  }

  /** Whether the public pin of a CID still needs blocks from strangers. */
  async #isUnfinished(cid: CidString, call: AbortOptions): Promise<boolean> {
    const pin = await this.#parts.state.get(cid)
    // Without such a pin, the members may have only the blocks that somebody has read.
    return pin?.mode !== 'recursive' || !(await this.#parts.hasCopy(pin, call))
  }

  /** Whether the cluster has ever had private content. */
  get hasPrivateContent(): boolean {
    const { state } = this.#parts
    return state.policy()?.hasPrivateContent ?? state.trees().size > 0
  }

  /** @param isAsked - whether the content is to be private. It may be the first such content of the cluster */
  async #holdingOf(cid: CidString, call: AbortOptions, isAsked = false): Promise<Holding> {
    const { state, survey } = this.#parts
    const pin = await state.get(cid)
    if (pin?.mode === 'recursive' && !isWithheld(pin)) return 'public'
    if (pin !== undefined && pin.isForeign !== true && isPrivate(pin)) {
      const { visibility } = await survey.of(cid, call)
      return visibility === 'public' ? 'public' : 'private'
    }
    if (!isAsked && !this.hasPrivateContent) return 'elsewhere'
    const { visibility, ...turnout } = await survey.of(cid, call)
    if (visibility === 'public' || visibility === 'private') return visibility
    return visibility === 'absent' && (await this.#hasUnreachablePin(turnout)) ? 'unknown' : 'elsewhere'
  }

  /**
   * Whether a private pin has silent holders, and none that has answered. New pins go to members that answer, so the
   * pinset is searched only once for each turnout.
   */
  async #hasUnreachablePin({ answered, silent }: Turnout): Promise<boolean> {
    if (silent.size === 0) return false
    const { state, members } = this.#parts
    const holds = (peers: ReadonlySet<PeerIdString>, pin: Pin): boolean =>
      peers.values().some((id) => concerns(pin, members ? memberIn(members, id) : id))
    const isUnreachable = (pin: Pin | undefined): boolean =>
      pin !== undefined && isPrivate(pin) && holds(silent, pin) && !holds(answered, pin)
    const search = async (): Promise<Pin | undefined> => {
      for await (const pin of state.list()) if (isUnreachable(pin)) return pin
      return undefined
    }
    const turnout = `${[...answered].sort()} without ${[...silent].sort()}`
    for (;;) {
      const last = this.#search?.turnout === turnout ? this.#search : { turnout, found: search() }
      this.#search = last
      const found = await last.found.catch((error: unknown) => {
        this.#search = undefined
        throw error
      })
      if (found === undefined) return false
      if (isUnreachable(await state.get(found.cid))) return true
      if (this.#search === last) this.#search = undefined
    }
  }
}

const unknownPrivacy = (cid: CidString): ApiError =>
  new ApiError(
    'not-ready',
    `cannot tell whether ${cid} is private, because peers that hold private content do not answer. Try again later, or pin it with --public or --private`
  )

/** Explains the privacy of a pin that a request has made, if the request has not asked for it or has not got it. */
export function privacyWarning(
  asked: PinOptions,
  isUpload: boolean,
  before: Pin | undefined,
  claim: Pin,
  merged?: Pin
): string | undefined {
  if (asked.private === true && merged !== undefined && !isPrivate(merged))
    return `${claim.cid} stays public, because it has another claim. See quorate-ctl pin why`
  if (isUpload && asked.private === undefined && before !== undefined && isPrivate(merged ?? claim))
    return `${claim.cid} was pinned privately already, and stays private. To publish it, pin it with --public`
  const isSurprise = asked.private === undefined && before === undefined && readShareId(claim.cid) === undefined
  if (!isSurprise || !isPrivate(claim)) return undefined
  return `${claim.cid} is pinned privately, so strangers cannot get it. To publish it, pin it with --public`
}
