/** Builds the links with which anybody can read content at the gateway. The web page and `quorate-ctl link` use it. */

import { cidFromBytes, cidToBytes } from './identifiers.ts'
import { objectOf, route } from './routes/declare.ts'
import * as s from './shape.ts'

const linkSettings = {
  /** Set if the operator has configured a public URL for the gateway. */
  publicGateway: s.named(
    'publicGateway',
    s.optional(s.object('gateway', { url: s.text, hasSubdomains: s.named('hasSubdomains', s.boolean) }))
  ),
  /** Whether the gateway refuses visitors who have no credentials. */
  isGatewayClosed: s.named('isGatewayClosed', s.optional(s.boolean))
}
export interface LinkSettings extends s.Shape<typeof linkSettings> {}

/** The part of the web page's session that concerns links. A peer has this route only if it serves the web page. */
export const linkSettingsRoute = route('GET', '/ui/session', {
  role: 'read',
  ownerRole: 'read',
  answer: objectOf<LinkSettings>(s.object('session', linkSettings)),
  meaning: 'How links to the gateway of this peer are formed.'
})

/** Returns what an operator must configure before links work without credentials. Empty if they work. */
export const stepsToPublicLinks = ({ publicGateway, isGatewayClosed }: LinkSettings): string[] => [
  ...(publicGateway === undefined ? ['set api.gateway.public_url to the address of the gateway'] : []),
  ...(isGatewayClosed === true ? ['set api.gateway.anonymous_role to "read"'] : [])
]

/**
 * The version and codec bytes that convert a CIDv0 to a CIDv1. A subdomain link needs a CIDv1, because host names are
 * case-insensitive and a CIDv0 is not.
 */
const DAG_PB_PREFIX = [1, 0x70]
/** What can stand in a host name as it is. For anything else, the link has the form of a path. */
const HOST_LABEL = /^[a-z\d]{1,63}$/

/** Returns the URL of a CID, an IPNS name or a share at a gateway. */
export function linkAtGateway(
  { url, hasSubdomains }: NonNullable<LinkSettings['publicGateway']>,
  namespace: 'ipfs' | 'ipns' | 'share',
  id: string
): string {
  const isVersion0 = namespace === 'ipfs' && id.startsWith('Qm')
  const label = isVersion0 ? cidFromBytes(Uint8Array.of(...DAG_PB_PREFIX, ...cidToBytes(id))) : id
  if (hasSubdomains && namespace !== 'share' && HOST_LABEL.test(label))
    return `${url.replace('//', `//${label}.${namespace}.`)}/`
  return `${url}/${namespace}/${id}${namespace === 'ipns' ? '/' : ''}`
}
