/**
 * Chooses the neighbours of this node, so that its number of connections does not grow with the size of the group. The
 * live members are arranged in several rings. Each ring orders them differently, by a hash of their peer IDs. A node's
 * neighbours are its predecessor and its successor in each ring.
 *
 * Every node computes its neighbours from its own member table. Building the network therefore needs no messages, and
 * two nodes with equal tables agree on whether they are neighbours. With very high probability, the union of a few
 * random rings is connected and has short paths. Rapid (USENIX ATC 2018) monitors members in the same way.
 */

import { mix32 } from './hash.ts'

export interface Place {
  readonly peerId: string
  /** The result of `hashText` for the peer ID. */
  readonly idHash: number
}

const keyIn = (ring: number, idHash: number): number => mix32(idHash + Math.imul(ring + 1, 0x9e37_79b9))

export class Overlay {
  readonly #self: Place
  readonly #rings: number
  /**
   * Two slots for each ring. The first half of the array has this node's successor in each ring, and the second half
   * has its predecessor in each ring.
   */
  readonly #neighbours: (Place | undefined)[]

  constructor(self: Place, rings: number) {
    this.#self = self
    this.#rings = rings
    this.#neighbours = new Array(2 * rings).fill(undefined)
  }

  /**
   * Adds a member that has become live.
   *
   * @returns whether the member became a neighbour
   */
  add(place: Place): boolean {
    if (place.peerId === this.#self.peerId) return false
    let closer = false
    for (let slot = 0; slot < this.#neighbours.length; slot++) closer = this.#offer(slot, place) || closer
    return closer
  }

  /**
   * Removes a member that has failed or left, and fills the slots that it occupied.
   *
   * @param live - lists the remaining live members
   * @returns whether the removed member was a neighbour
   */
  remove(peerId: string, live: () => Iterable<Place>): boolean {
    const slots: number[] = []
    for (let slot = 0; slot < this.#neighbours.length; slot++) {
      if (this.#neighbours[slot]?.peerId !== peerId) continue
      this.#neighbours[slot] = undefined
      slots.push(slot)
    }
    if (slots.length === 0) return false
    for (const place of live()) {
      if (place.peerId === peerId || place.peerId === this.#self.peerId) continue
      for (const slot of slots) this.#offer(slot, place)
    }
    return true
  }

  /** Returns the peer IDs of the neighbours. There are at most two for each ring. */
  neighbours(): Set<string> {
    const peerIds = new Set<string>()
    for (const place of this.#neighbours) if (place !== undefined) peerIds.add(place.peerId)
    return peerIds
  }

  /**
   * Puts a member in a slot if it is closer to this node in that ring than the slot's current occupant. Returns whether
   * it did so.
   */
  #offer(slot: number, place: Place): boolean {
    const current = this.#neighbours[slot]
    if (current !== undefined) {
      const difference = this.#distance(slot, place) - this.#distance(slot, current)
      if (difference > 0 || (difference === 0 && place.peerId >= current.peerId)) return false
    }
    this.#neighbours[slot] = place
    return true
  }

  #distance(slot: number, place: Place): number {
    const ring = slot % this.#rings
    const steps = keyIn(ring, place.idHash) - keyIn(ring, this.#self.idHash)
    return (slot < this.#rings ? steps : -steps) >>> 0
  }
}
