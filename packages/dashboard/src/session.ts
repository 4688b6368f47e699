/** Who uses the page, and which requests the peer allows to that user. */

import { signal } from '@preact/signals'
import { type AccessRole, accessRoles, type Route } from '@quorate/client'

/** The answer to `ui/session`. */
export interface Session {
  /** Empty without credentials. */
  readonly name: string
  readonly role: AccessRole
  readonly tokenId?: string
  readonly owner?: string
  /** Set if the user may only publish these names. */
  readonly names?: readonly string[]
  /** The URL of the gateway, or the empty text. */
  readonly gateway: string
  /** Set if the operator has given the gateway a public URL. All links then lead there. */
  readonly publicGateway?: { readonly url: string; readonly hasSubdomains: boolean }
}

/** Undefined until the peer has answered. */
export const session = signal<Session | undefined>(undefined)

/** Only this tab has the token, and forgets it when it is closed. Two peers may be under different paths of one origin. */
const STORED_TOKEN = `token ${new URL('.', location.href).pathname}`
const STORED_REFUSAL = 'refusal'

/** From the form. Without it, the browser sends the password that it has asked for, if any. */
export const token = sessionStorage.getItem(STORED_TOKEN) ?? undefined
export const needsToken = token === undefined && 'needsToken' in document.documentElement.dataset
/** Why the peer has ended the last session. */
export const lastRefusal = sessionStorage.getItem(STORED_REFUSAL) ?? ''
sessionStorage.removeItem(STORED_REFUSAL)

/** Loads the page again, so that nothing of the previous user remains. At this address, the browser asks for no password. */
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

/** Whether the user may see the cluster as a whole. */
export const isOperator = (): boolean =>
  session.value !== undefined && session.value.owner === undefined && session.value.names === undefined

/** Whether the peer accepts a request for this route from the user. */
export function may(route: Pick<Route<never, never, never, never>, 'role' | 'ownerRole' | 'forNames'>): boolean {
  const user = session.value
  if (user === undefined || (user.names !== undefined && route.forNames !== true)) return false
  const needed = user.owner === undefined ? route.role : route.ownerRole
  return needed === 'none' || (needed !== undefined && accessRoles.indexOf(user.role) >= accessRoles.indexOf(needed))
}
