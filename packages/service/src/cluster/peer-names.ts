/**
 * Lets messages show peer names instead of peer IDs. Many components that raise errors know a peer only by its ID. An
 * ID identifies the same peer everywhere, so the whole process shares one directory of names. Fields that programs read
 * still contain the IDs.
 */

import type { PeerIdString } from '@quorate/client/api'

type Source = () => readonly { readonly id: PeerIdString; readonly name: string }[]

const sources = new Set<Source>()

/**
 * Adds a list of nodes to the directory. `source` is called each time a name is needed.
 *
 * @returns a function that removes the list from the directory
 */
export function knowNames(source: Source): () => void {
  sources.add(source)
  return () => void sources.delete(source)
}

/**
 * Returns the name of a peer, or its ID if no name is known. If another peer has the same name, the result contains
 * both the name and the ID.
 */
export function nameOfPeer(peer: PeerIdString): string {
  for (const source of sources) {
    const nodes = source()
    const name = nodes.find(({ id }) => id === peer)?.name ?? ''
    if (name === '') continue
    return nodes.some((other) => other.name === name && other.id !== peer) ? `${name} (${peer})` : name
  }
  return peer
}

/**
 * Replaces the ID of a peer with its name in the message of an error. An ID that is part of an address is not replaced.
 *
 * @returns the same error object
 */
export function withPeerName(error: unknown, peer: PeerIdString): unknown {
  if (!(error instanceof Error) || !error.message.includes(` ${peer}`)) return error
  const name = nameOfPeer(peer)
  // The message of a `DOMException` has no setter.
  const value = error.message.replaceAll(` ${peer}`, () => ` ${name}`)
  return Object.defineProperty(error, 'message', { value, writable: true, configurable: true })
}
