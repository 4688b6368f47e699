/** Decides which pins a server shows to a client that gets no private content, and in which form. */

import { isPrivate, type PeerIdString, type Pin } from '@quorate/client/api'
import type { Members } from '@quorate/ports'
import type { CallContext } from '../cluster/rpc/peer-rpc.ts'
import { hidesPrivate, holdersOf, maySee } from '../pins/holders.ts'
import { concerns } from '../pins/tracker/decide.ts'
import type { PinsetState } from '../state/pinset-state.ts'

export interface ClientViewComponents {
  readonly members: Members
  readonly state: Partial<Pick<PinsetState, 'policy'>>
}

/** What applies to one client at one moment. */
export class ClientView {
  readonly id: PeerIdString
  readonly skipsPrivate: boolean
  readonly hidesPrivate: boolean
  readonly #members: Members
  readonly #isOld: boolean

  constructor({ members, state }: ClientViewComponents, { peer, isOld }: Pick<CallContext, 'peer' | 'isOld'>) {
    const member = members.list().find(({ id }) => id === peer)
    this.id = peer
    this.#members = members
    // For 0.26.0: the call tells the release before the client's first ping does.
    this.#isOld = isOld === true && state.policy?.() !== undefined
    this.skipsPrivate = this.#isOld || member?.skipsPrivate === true
    this.hidesPrivate = this.#isOld || (member !== undefined && hidesPrivate(member))
  }

  holds(pin: Pin): boolean {
    return concerns(pin, this)
  }

  sees(pin: Pin): boolean {
    return !this.hidesPrivate || maySee(pin, this.id)
  }

  /** For 0.26.0: it takes every pin without allocations for its own, so it is told who really holds a private one. */
  shown(pin: Pin): Pin {
    if (!this.#isOld || pin.allocations.length > 0 || !isPrivate(pin)) return pin
    return { ...pin, allocations: holdersOf(pin, this.#members).filter((peer) => peer !== this.id) }
  }
}
