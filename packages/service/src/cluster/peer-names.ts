/**
 * Gives messages the names of peers instead of their IDs. Errors arise in many parts that know a peer only by its ID. An ID means the same peer
 * everywhere, so the process has one directory. Fields that programs read keep the IDs.
 */

import type { PeerIdString } from '@quorate/client/api'

type Source = () => readonly { readonly id: PeerIdString; readonly name: string }[]

const sources = new Set<Source>()

/** Adds a list of nodes to the directory. It is read when a name is needed. @returns removes it */
export function knowNames(source: Source): () => void {
  sources.add(source)
  return () => void sources.delete(source)
}

/** The name of a peer. The ID if no name is known, and both if another peer has the same name. */
export function nameOfPeer(peer: PeerIdString): string {
  for (const source of sources) {
    const nodes = source()
    const name = nodes.find(({ id }) => id === peer)?.name ?? ''
    if (name === '') continue
    return nodes.some((other) => other.name === name && other.id !== peer) ? `${name} (${peer})` : name
  }
  return peer
}

/** Puts the name of a peer into the message of an error, except where its ID is part of an address. @returns the same error */
export function withPeerName(error: unknown, peer: PeerIdString): unknown {
  if (!(error instanceof Error) || !error.message.includes(` ${peer}`)) return error
  const name = nameOfPeer(peer)
  // The message of a `DOMException` has no setter.
  const value = error.message.replaceAll(` ${peer}`, () => ` ${name}`)
  return Object.defineProperty(error, 'message', { value, writable: true, configurable: true })
}
