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

export type Privacy = 'public' | 'private'

export interface Claim {
  readonly extent: number
  /** The minimum number of copies. `Infinity`: all peers. */
  readonly copies: number
  /** `Infinity`: never. */
  readonly expiresAtMs: number
  readonly isProtected: boolean
  /** Undefined if the manual allows both. */
  readonly privacy?: Privacy | undefined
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

/** The privacy of a claim that is made from these claims. The model knows it only if they agree. */
export function commonPrivacy(...claims: readonly (Pick<Claim, 'privacy'> | undefined)[]): Privacy | undefined {
  const all = new Set(claims.flatMap((claim) => (claim ? [claim.privacy] : [])))
  return all.size === 1 ? [...all][0] : undefined
}

export function merge(claims: readonly Claim[]): Claim {
  const most = (field: 'extent' | 'copies' | 'expiresAtMs'): number => Math.max(0, ...claims.map((each) => each[field]))
  const isProtected = claims.some((claim) => claim.isProtected)
  const privacy = commonPrivacy(...claims)
  return { extent: most('extent'), copies: most('copies'), expiresAtMs: most('expiresAtMs'), isProtected, privacy }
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
  /** The extent that the cluster had, and that somebody has needed ever since: `owed <= max(pin.extent, awaiting, kept, dropped, inherited)`. */
  owed = NOTHING
  /** The extent that the trash keeps. */
  kept = NOTHING
  /** The extent that the peers keep of a dropped version, unless a disk is full or the name is removed. */
  dropped = NOTHING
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
  /** What the operators' trash brings back. */
  trashed: Pick<Claim, 'extent' | 'privacy'> | undefined
  /** The extent that strangers may get. It grows with each publication, and only a collection reduces it to `open`. */
  exposed = NOTHING
  /** The most that `exposed` has been. */
  everExposed = NOTHING
  /** Counts the changes, so that the checks after a step can prefer what it has touched. */
  changeCount = 0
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

  /** The extent of the claims that are public, or may be. A pin that may have stayed is as public as it was. */
  get open(): number {
    const waiting = [...this.#earlier, this.superseded ?? []].flat().map(({ claim }) => claim)
    const claims = [...this.claims.values(), ...this.#ofOwners, ...waiting]
    const { extent } = merge(claims.filter(({ privacy }) => privacy !== 'private'))
    return this.mayStay ? Math.max(extent, this.exposed) : extent
  }

  /** Whether strangers must get all of it. The model notices an expiry late, so a claim that ends soon does not count. */
  get isPublished(): boolean {
    return [...this.claims.values(), ...this.#ofOwners].some(
      ({ privacy, extent, expiresAtMs }) => privacy === 'public' && extent === ALL && expiresAtMs > Date.now() + 600_000
    )
  }

  /** Whether a private claim or a private entry of the trash keeps it. */
  get isKeptPrivately(): boolean {
    const claims = [...this.claims.values(), ...this.#ofOwners, ...(this.kept > NOTHING ? [this.trashed] : [])]
    return claims.some((claim) => claim?.privacy === 'private')
  }

  /** Call it before a request that may publish the content, also if the request may fail. */
  expose(extent = ALL): void {
    this.exposed = Math.max(this.exposed, extent)
    this.everExposed = Math.max(this.everExposed, extent)
  }

  /** The private claims of the operators may have become public. */
  doubtPrivacy(): void {
    for (const [holder, claim] of this.claims)
      if (claim.privacy === 'private') this.claims.set(holder, { ...claim, privacy: undefined })
    this.expose(this.open)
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
    if (holder === 'version') this.dropped = NOTHING
    if (holder === 'operator' && claim.extent >= this.awaiting) this.doubtSuperseded()
    this.inherited = NOTHING
    this.isInTrash = false
    this.#changed()
  }

  /** Makes the claim of an upload, which never weakens the claim that the holder has. */
  claimByUpload(holder: Holder, claim: Claim): void {
    const own = this.claims.get(holder)
    const isLive = own !== undefined && (own.isProtected || own.expiresAtMs > Date.now())
    // A claim that has just expired may still have counted.
    if (own !== undefined && !isLive && own.copies > claim.copies) this.mayStay = true
    const isUnsure = own === undefined ? this.mayStay : !isLive && own.privacy !== 'public'
    const kept = isUnsure ? undefined : (own ?? claim).privacy
    const privacy = holder === 'operator' && claim.privacy === 'public' ? kept : claim.privacy
    this.claim(holder, { ...(isLive ? merge([own, claim]) : claim), privacy })
  }

  /** Ends claims. What they kept goes to the trash. */
  release(...holders: Holder[]): void {
    const { extent: before, privacy } = merge([...this.claims.values()])
    // A protected pin gives the claim of a version or a follow to the operators, with its options.
    if (this.pin.isProtected && holders.some((it) => /^(?:version|follow)$/.test(it) && this.claims.has(it)))
      this.mayStay = true
    for (const holder of holders) this.claims.delete(holder)
    const hasShrunk = merge([...this.claims.values()]).extent < before
    if (hasShrunk) {
      // The removal of a direct pin does not replace the entry of a recursive one.
      const wider = (this.trashed?.extent ?? NOTHING) > before ? this.trashed : undefined
      const mayBeOpen = this.mayStay && this.exposed > NOTHING
      this.trashed = {
        extent: wider?.extent ?? before,
        privacy: mayBeOpen ? undefined : commonPrivacy({ privacy }, wider)
      }
    }
    if (hasShrunk && !this.mayStay) {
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

  /** Newer versions have displaced it. */
  dropVersion(): void {
    // Under another claim, it has no entry in the trash, and a purge would not show in the model.
    if (this.claims.size === 1 && !this.mayStay) this.dropped = ALL
    this.release('version')
  }

  endDropped(): void {
    this.dropped = NOTHING
    this.#limitOwed()
  }

  purge(): void {
    this.kept = NOTHING
    this.dropped = NOTHING
    this.trashed = undefined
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
    this.owed = Math.min(this.owed, Math.max(this.pin.extent, this.awaiting, this.kept, this.dropped, this.inherited))
  }

  #changed(): void {
    this.#limitOwed()
    this.expose(this.open)
    this.changeCount++
    this.isDestroyed = false
    this.keepers.clear()
    this.parts.clear()
  }
}
