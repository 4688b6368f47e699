/**
 * What the manual promises for one CID: who needs it, and how much of its content the cluster owes. This knows nothing of the service.
 *
 * Where the manual leaves a result open, the model demands the least, and allows the most.
 */

import { Holding } from './holding.ts'
import type { Block, Item } from './items.ts'
import type { Tree } from './tree.ts'

/** How much of a DAG: nothing, its first block, or all blocks. */
export const [NOTHING, ROOT, ALL] = [0, 1, 2]

export interface Claim {
  readonly extent: number
  /** The minimum number of copies. `Infinity`: all peers. */
  readonly copies: number
  /** `Infinity`: never. */
  readonly expiresAtMs: number
  readonly isProtected: boolean
}

/** The weakest claim on a whole DAG. */
export const ONE_COPY: Claim = { extent: ALL, copies: 1, expiresAtMs: Infinity, isProtected: false }

export type Holder = 'operator' | 'protection' | 'version' | 'follow'

/** The claim of the operators on content that they have replaced. It keeps the content until the successor has its copies. */
export interface Superseded {
  readonly claim: Claim
  readonly successor: Entry
  /** False if the manual leaves open whether the claim still exists. */
  readonly isCertain: boolean
}

export function merge(claims: readonly Claim[]): Claim {
  const most = (field: 'extent' | 'copies' | 'expiresAtMs'): number => Math.max(0, ...claims.map((each) => each[field]))
  const isProtected = claims.some((claim) => claim.isProtected)
  return { extent: most('extent'), copies: most('copies'), expiresAtMs: most('expiresAtMs'), isProtected }
}

export class Entry {
  readonly item: Item
  /** Those of the operators, their names and their follows. */
  readonly claims = new Map<Holder, Claim>()
  /** By owner. */
  readonly holdings = new Map<string, Holding>()
  /** The claims of the trees whose root it is. */
  readonly #ofTrees = new Map<Tree, Claim>()
  /** Whether it is or was a root of a tree, and so has no sources that could be added. */
  isOfTree = false
  /** Whether an owner has ever sent or asked for it. Its blocks may then go at any moment while nobody needs them. */
  mayBeSwept = false
  /** The extent that the cluster had, and that somebody has needed ever since: `owed <= max(pin.extent, awaiting, kept, inherited)`. */
  owed = NOTHING
  /** The extent that the trash keeps. */
  kept = NOTHING
  /** The extent on the disks that a new cluster was given. */
  inherited = NOTHING
  /** The parts of its CAR file that were sent, while the DAG is incomplete. */
  readonly parts = new Set<number>()
  /** The IDs of the peers that had a whole copy at its removal. With `keep_removed`, each of them keeps it. */
  readonly keepers = new Set<string>()
  superseded: Superseded | undefined
  /** A pin that is restored and replaced again has a superseded claim for each successor. These are the earlier ones. */
  #earlier: Superseded[] = []
  isInTrash = false
  /** The manual does not say whether a pin stays after the last claim. */
  mayStay = false
  /** More was damaged than the copies can make up for. The reports must show it. */
  isDestroyed = false
  readonly #keepsRemoved: boolean

  constructor(item: Item, keepsRemoved: boolean) {
    this.item = item
    this.#keepsRemoved = keepsRemoved
  }

  get pin(): Claim {
    return merge([...this.claims.values(), ...this.#ofOwners])
  }

  /** The claims of owners and of trees, which `pin rm` of the operators does not end. */
  get #ofOwners(): Claim[] {
    return [...[...this.holdings.values()].flatMap(({ claims }) => claims), ...this.#ofTrees.values()]
  }

  /** The extent that stays until a successor has its copies. */
  get awaiting(): number {
    return this.superseded?.isCertain ? this.superseded.claim.extent : NOTHING
  }

  /** Whether it may wait for an earlier successor too. An older version of a chain then waits for all of them. */
  get isForked(): boolean {
    return this.#earlier.length > 0
  }

  get isOwned(): boolean {
    return this.#ofOwners.length > 0
  }

  /** Whether the pinset may have a pin of this CID, apart from owners. */
  get mayBePinned(): boolean {
    return this.claims.size > 0 || this.mayStay
  }

  /** When the operator's claim ends. */
  get expiresAtMs(): number {
    return this.pin.isProtected ? Infinity : (this.claims.get('operator')?.expiresAtMs ?? Infinity)
  }

  blocks(extent: number): readonly Block[] {
    return extent === ALL ? this.item.blocks : this.item.blocks.slice(0, extent)
  }

  bytes(extent: number): number {
    return this.blocks(extent).reduce((sum, { bytes }) => sum + bytes.length, 0)
  }

  /** The blocks of one of three CAR files. */
  part(number: number): readonly Block[] {
    return this.item.blocks.filter((_, at) => at % 3 === number - 1)
  }

  /** Replaces the options of a holder. Its protection stays. */
  claim(holder: Holder, claim: Claim): void {
    const isProtected = claim.isProtected || (holder === 'operator' && this.pin.isProtected)
    this.claims.set(holder, { ...claim, isProtected })
    if (holder === 'operator') this.claims.delete('protection')
    if (holder === 'operator' && claim.extent >= this.awaiting) this.doubtSuperseded()
    this.inherited = NOTHING
    this.isInTrash = false
    this.#changed()
  }

  /** Ends claims. What they kept goes to the trash. */
  release(...holders: Holder[]): void {
    const before = merge([...this.claims.values()]).extent
    // A protected pin gives the claim of a version or a follow to the operators, with its options.
    if (this.pin.isProtected && holders.some((it) => /^(?:version|follow)$/.test(it) && this.claims.has(it)))
      this.mayStay = true
    for (const holder of holders) this.claims.delete(holder)
    if (merge([...this.claims.values()]).extent < before && !this.mayStay) {
      if (this.#keepsRemoved) this.kept = Math.max(this.kept, before)
      this.isInTrash = this.claims.size === 0
    }
    this.#changed()
  }

  /** The operators' claim leaves all lists, and has an entry in the trash at once. */
  supersede(successor: Entry): void {
    const claim = this.claims.get('operator')!
    this.#earlier = [...this.#earlier, this.superseded ?? []].flat().filter((it) => it.successor !== successor)
    // The manual does not say whether such a claim keeps its expiry.
    this.superseded = { claim, successor, isCertain: claim.expiresAtMs > Date.now() + 600_000 }
    this.release('operator')
  }

  doubtSuperseded(): void {
    this.superseded &&= { ...this.superseded, isCertain: false }
    this.#limitOwed()
  }

  /** The successor was removed before it had its copies. The trash keeps the content, also without `keep_removed`. */
  cancelSuperseded(): void {
    if (this.isInTrash) this.kept = Math.max(this.kept, this.awaiting)
    this.endSuperseded()
  }

  endSuperseded(): void {
    const [own, ended] = [this.claims.get('operator'), this.superseded?.claim]
    // Protected content stays whole, so a direct pin takes over the recursive claim.
    if (own && ended && this.pin.isProtected && ended.extent > this.pin.extent)
      this.claim('operator', merge([own, { ...ended, expiresAtMs: Infinity }]))
    this.superseded = this.#earlier.pop()
    this.doubtSuperseded()
  }

  holding(owner: string): Holding {
    this.mayBeSwept = true
    if (!this.holdings.has(owner)) this.holdings.set(owner, new Holding(this.#keepsRemoved))
    return this.holdings.get(owner)!
  }

  claimFor(owner: string, use: 'pin' | 'upload', claim: Claim, bytes = this.bytes(claim.extent)): void {
    this.holding(owner).claim(use, claim, bytes)
    this.inherited = NOTHING
    this.#changed()
  }

  /** Sets or ends the claim of a tree. Nothing goes to the trash. */
  claimForTree(tree: Tree, claim: Claim | undefined): void {
    if (claim === undefined) this.#ofTrees.delete(tree)
    else this.#ofTrees.set(tree, claim)
    this.mayBeSwept ||= tree.owner !== undefined
    this.#changed()
  }

  /** Ends claims of an owner. The operators take over what a protected pin would lose. */
  changeFor(owner: string, change: (holding: Holding) => unknown): void {
    const holding = this.holding(owner)
    const hadClaims = holding.claims.length > 0
    change(holding)
    if (!hadClaims) return
    this.mayStay ||= this.pin.isProtected
    this.#changed()
  }

  /** The holder goes, and "the pin stays". */
  handOver(holder: Holder): void {
    if (!this.claims.has(holder)) return
    this.claim('operator', merge([this.claims.get(holder)!, ...[this.claims.get('operator') ?? []].flat()]))
    this.mayStay = true
    this.release(holder)
  }

  purge(): void {
    this.kept = NOTHING
    this.isInTrash = false
    this.#changed()
  }

  /** All claims end, and nothing goes to a trash. */
  erase(): void {
    for (const holding of this.holdings.values()) holding.erase()
    this.orphan()
    this.disown()
  }

  /** The cluster has acknowledged this much of the content. */
  store(extent: number): void {
    this.owed = Math.max(this.owed, extent)
    this.#changed()
  }

  /** The pinset and the trash are lost, and the disks are given to a new cluster. */
  orphan(): void {
    this.inherited = this.owed
    this.mayStay = false
    this.superseded = undefined
    this.#earlier = []
    this.claims.clear()
    this.holdings.clear()
    this.#ofTrees.clear()
    this.purge()
  }

  disown(): void {
    this.inherited = NOTHING
    this.#changed()
  }

  destroy(): void {
    this.isDestroyed ||= this.owed === ALL && this.pin.extent === ALL
    this.owed = NOTHING
  }

  #limitOwed(): void {
    this.owed = Math.min(this.owed, Math.max(this.pin.extent, this.awaiting, this.kept, this.inherited))
  }

  #changed(): void {
    this.#limitOwed()
    this.isDestroyed = false
    this.keepers.clear()
    this.parts.clear()
  }
}
