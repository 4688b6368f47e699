/**
 * Publishes the content that a name is pointed at, if the cluster holds it only privately (decision 0108). Content that
 * is public already, or that the cluster does not have, gets no pin.
 */

import { type AbortOptions, errorMessage, orUndefined } from '@quorate/base'
import {
  ApiError,
  BadRequestError,
  type CidString,
  defaultPinOptions,
  isPrivate,
  type Pin,
  parseContentPath,
  readShareId
} from '@quorate/client/api'
import type { ClusterPeer, OwnNames } from '@quorate/ports'
import { ownerIn, withoutOwner } from '@quorate/rules'
import { isExpired } from '../../../pins/requests/local-pins.ts'
import type { Peer } from '../needs.ts'
import type { NameContents } from './name-content.ts'
import { valueIn } from './signing.ts'

type Parts = Pick<Peer, 'api' | 'pins' | 'refusing'> & { readonly contents: Pick<NameContents, 'isOnlyInPrivatePins'> }

/** Wraps `OwnNames.publish`. The name changes first, so that a refused change publishes nothing. */
export const publishingContent = (names: OwnNames, parts: Parts): OwnNames => ({
  ...names,
  async publish(which, asked, options = {}) {
    const call = { ...(options.signal && { signal: options.signal }) }
    const path = orUndefined(() => parseContentPath(valueIn(asked)))
    if (path?.namespace !== 'ipfs') return await names.publish(which, asked, options)
    if (readShareId(path.root) !== undefined)
      throw new BadRequestError(`${path.root} is a share, which is never public. Point the name at its content instead`)
    // The path would not resolve for strangers unless the folders above it were public, with the names in them.
    const isInside = path.segments.length > 0 && !(await parts.pins.mayReveal(path.root, call))
    const cid = isInside ? await resolveFor(parts, (await names.get(which, call)).label, asked, call) : path.root
    const name = await names.publish(which, isInside ? `/ipfs/${cid}` : asked, options)
    if (path.segments.length > 0 && !isInside) return name
    const published = await publishContent(parts, name.label, cid, call).catch((cause: unknown) => {
      if (!(cause instanceof ApiError)) throw cause
      const message = `the name points to ${cid} now, but that content is still private: ${errorMessage(cause)}`
      throw new ApiError(cause.code, message, { cause })
    })
    const warnings = [isInside && `${path.root} stays private, so the name points directly to ${cid}`, published]
    const warning = warnings.filter(Boolean).join('. ')
    return warning === '' ? name : { ...name, warning }
  }
})

function viewOf(api: ClusterPeer, label: string): Pick<ClusterPeer, 'pins' | 'content'> {
  const owner = ownerIn(label)
  return owner === undefined ? api : api.ofOwner(owner)
}

async function resolveFor({ api, refusing }: Parts, label: string, value: string, call: AbortOptions) {
  return await (viewOf(api, label).content.owned ?? refusing).resolve(valueIn(value), call)
}

/**
 * Gives private content a public pin of whoever the name belongs to. A pin that they have keeps its other options.
 *
 * @returns what to tell the user, or undefined if nothing had to be published
 */
async function publishContent(parts: Parts, label: string, cid: CidString, call: AbortOptions) {
  const { pins } = viewOf(parts.api, label)
  const { claims } = await pins.claims(cid, call)
  const isOwn = (holder: string): boolean => holder === (ownerIn(label) === undefined ? 'operators' : 'owner')
  const own: Pin | undefined = claims.find(({ holder, pin }) => isOwn(holder) && !isExpired(pin))?.pin
  const isWithheld = own !== undefined && isPrivate(own)
  if (!isWithheld && claims.some(({ pin }) => pin.mode === 'recursive' && !isPrivate(pin) && !isExpired(pin)))
    return undefined
  // A block that is public only as garbage, or as a copy of outside content, would not stay available to strangers.
  if (!isWithheld && (await parts.pins.mayReveal(cid, call)) && !(await parts.contents.isOnlyInPrivatePins(cid)))
    return undefined
  const options = own ?? { ...defaultPinOptions, name: withoutOwner(label) }
  await pins.pin(cid, { ...options, mode: 'recursive', pinUpdate: undefined, private: false }, call)
  const what = own === undefined ? 'was private, and now has a public pin' : 'had a private pin, which is now public'
  return `${cid} ${what}. It stays public when the name changes. To withdraw it: quorate-ctl pin add --private ${cid}`
}
