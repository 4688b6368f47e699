/** Tracks who is using the dashboard, and which requests the peer allows that user to make. */

import { signal } from '@preact/signals'
import { type AccessRole, accessRoles, type Route } from '@quorate/client'

/** The response of `GET /ui/session`. */
export interface Session {
  /** The name of the user or token. Empty if the request had no credentials. */
  readonly name: string
  readonly role: AccessRole
  readonly tokenId?: string
  readonly owner?: string
  /** Set if the user is restricted to publishing these IPNS names. */
  readonly names?: readonly string[]
  /** The URL of the peer's gateway, or an empty string if there is none. */
  readonly gateway: string
  /** Set if the operator has configured a public URL for the gateway. All links to content then use that URL. */
  readonly publicGateway?: { readonly url: string; readonly hasSubdomains: boolean }
  /** Whether the gateway refuses requests without credentials. */
  readonly isGatewayClosed: boolean
}

/** The current session. Undefined until the peer has responded. */
export const session = signal<Session | undefined>(undefined)

/**
 * The `sessionStorage` key of the token. Session storage keeps the token private to this tab, and discards it when the
 * tab is closed. The key includes the path, because two peers may be served under different paths of one origin.
 */
const STORED_TOKEN = `token ${new URL('.', location.href).pathname}`
const STORED_REFUSAL = 'refusal'

/**
 * The access token that the user entered in the sign-in form. Without a token, the browser sends its HTTP Basic
 * credentials, if it has any.
 */
export const token = sessionStorage.getItem(STORED_TOKEN) ?? undefined
export const needsToken = token === undefined && 'needsToken' in document.documentElement.dataset
/** The reason why the peer rejected the previous session's token, or this page's request. Empty if it did not. */
export const lastRefusal = sessionStorage.getItem(STORED_REFUSAL) || (document.documentElement.dataset.needsToken ?? '')
sessionStorage.removeItem(STORED_REFUSAL)

/**
 * Reloads the dashboard, so that no state of the previous user remains. It uses the URL `sign-in`, at which the browser
 * is not prompted for a password.
 */
function restart(hash: string): void {
  history.replaceState(null, '', `sign-in${hash}`)
  location.reload()
}

export function signIn(text: string): void {
  sessionStorage.setItem(STORED_TOKEN, text)
  restart(location.hash)
}

export function signOut(refusal = ''): void {
  sessionStorage.removeItem(STORED_TOKEN)
  sessionStorage.setItem(STORED_REFUSAL, refusal)
  restart('')
}

/**
 * True if the user may see the whole cluster, which means that they are neither an owner nor restricted to certain
 * names.
 */
export const isOperator = (): boolean =>
  session.value !== undefined && session.value.owner === undefined && session.value.names === undefined

/** Returns whether the user has permission to call this API route. */
export function may(route: Pick<Route<never, never, never, never>, 'role' | 'ownerRole' | 'forNames'>): boolean {
  const user = session.value
  if (user === undefined || (user.names !== undefined && route.forNames !== true)) return false
  const needed = user.owner === undefined ? route.role : route.ownerRole
  return needed === 'none' || (needed !== undefined && accessRoles.indexOf(user.role) >= accessRoles.indexOf(needed))
}
