/**
 * Bugs that the model test should find, each as a change of one line of the product. A test that finds nothing proves little unless it also finds bugs that
 * are there. `planting-build.ts` applies a patch while it builds the programs, so the sources contain no trace of them.
 */

export interface Patch {
  /** From the root of the repository. */
  readonly file: string
  /** A part of one line. It must occur exactly once in the file. */
  readonly text: string
  readonly replacement: string
}

export interface Bug extends Patch {
  readonly area: 'claims' | 'mirrors' | 'trash' | 'gate' | 'trees' | 'privacy'
  /** Whether it does harm only if two things happen at the same time. */
  readonly isRace: boolean
}

const bug = (area: Bug['area'], file: string, text: string, replacement: string): Bug => {
  const [name, ...path] = file.split('/')
  return { area, isRace: false, file: `packages/${name}/src/${path.join('/')}`, text, replacement }
}
const race = (...parts: Parameters<typeof bug>): Bug => ({ ...bug(...parts), isRace: true })

const GATE = 'ipfs/embedded/store/deletion-gate.ts'
const PIN_WRITES = 'service/state/pins/pin-writes.ts'
const REPLACEMENTS = 'service/pins/placement/replacements.ts'
const MIRROR_PLAN = 'service/features/datacenters/mirrors/plan.ts'
const COPIES_CONFIRMED = 'service/pins/placement/copies-confirmed.ts'

/** By name. The comments describe the wrong behaviour. */
export const BUGS: Readonly<Record<string, Bug>> = {
  /** The operators' `pin rm` also ends the claims of owners. */
  'unpin-ends-owners': bug(
    'claims',
    PIN_WRITES,
    'hasEnded: isTotal ? isOfOperators :',
    'hasEnded: isTotal ? (claim) => !isSuperseded(claim) :'
  ),
  /** A version that leaves its list takes the claims of the operators and of follows with it. */
  'version-ends-all-claims': bug(
    'claims',
    'service/state/names/series-writes.ts',
    'this.#pins.release(step, stored, (claim) => claim.claimant === claimant)',
    'this.#pins.release(step, stored, isOfOperators)'
  ),
  /** The leader's removal of an expired pin also removes a pin that was renewed after the leader had read it. */
  'expiry-ignores-renewal': race(
    'claims',
    PIN_WRITES,
    'if (Buffer.compare(record, command.record) !== 0) return',
    'if (record.length === 0) return'
  ),
  /** Of two versions that are published at the same time, the one that loses the conflict is acknowledged without a claim. */
  'conflict-counts-as-published': race(
    'claims',
    'service/features/names/versions/series-writer.ts',
    'if (result.ok) {',
    "if (result.ok || result.code === 'SERIES_CHANGED') {"
  ),
  /** A peer drops a moved copy without waiting for its new holders. */
  'move-drops-copy-early': race(
    'claims',
    COPIES_CONFIRMED,
    "if (pin === undefined || pin.type === 'meta-pin' || kept !== undefined) return kept",
    'if (pin === undefined || !concerns(pin, id) || kept !== undefined) return kept'
  ),
  /** A replaced pin is released when its incomplete successor is replaced too. */
  'chain-releases-oldest': bug(
    'claims',
    REPLACEMENTS,
    'isPinned ? [] : own.filter(successorOf)',
    'isPinned ? own.filter(successorOf) : []'
  ),
  /** A replaced pin stays for ever if its successor is removed before it is complete. */
  'superseded-outlives-successor': bug(
    'claims',
    REPLACEMENTS,
    "if (progress.outcome === 'waiting') waiting++",
    "if (progress.outcome !== 'complete') waiting++"
  ),

  /** The mirror takes the empty pinset of a rebuilt source for the truth. */
  'mirror-trusts-rebuilt-source': bug(
    'mirrors',
    MIRROR_PLAN,
    'source.releasesOrphans === true',
    'source.releasesOrphans !== null'
  ),
  /** A comparison of both pinsets skips what the source has removed, so those copies stay for ever. */
  'comparison-skips-removals': bug(
    'mirrors',
    'service/features/datacenters/mirrors/mirror.ts',
    'if (!mustAsk && this.#steps(source, cid, their, our).length === 0) continue',
    'if (their === undefined || (!mustAsk && this.#steps(source, cid, their, our).length === 0)) continue'
  ),
  /** Changes that arrive while the mirror commits earlier ones are forgotten. */
  'mirror-forgets-changes': race(
    'mirrors',
    'service/features/datacenters/mirrors/mirror.ts',
    'await this.#copy(source, changes, signal)',
    'await this.#copy(source, changes, signal).then(() => this.#waiting.clear())'
  ),

  /** A peer judges the deadline of removed content by its own clock, and so releases it at once if that clock is fast. */
  'kept-by-own-clock': bug(
    'trash',
    'service/pins/trash/local-trash.ts',
    'clusterClock.hasPassed(untilMs)',
    '(untilMs <= Date.now())'
  ),
  /** The removal of a direct pin overwrites the kept entry of the recursive one, so a restore brings back only the first block. */
  'direct-pin-narrows-entry': bug(
    'trash',
    'service/state/pins/removed-pin.ts',
    'keepsAllOf(pin, old.pin) ? record : old.record',
    'record'
  ),
  /** After a purge, only the peer that took the request releases its content. */
  'purge-stays-local': bug(
    'trash',
    'service/pins/trash/kept-content.ts',
    "member.id !== id && member.status === 'alive'",
    "member.id === id && member.status === 'alive'"
  ),
  /** An owner's trash has entries, but keeps no content. */
  'owner-trash-keeps-nothing': bug(
    'trash',
    'service/state/owners/owned-content.ts',
    'if (keptUntilMs === undefined) return trashed',
    'if (keptUntilMs !== 0) return trashed'
  ),

  /** A collection deletes the blocks of a running upload. */
  'gate-ignores-uploads': race(
    'gate',
    GATE,
    'survey.isUnmarked(multihash) && !survey.isHeld(multihash)',
    'survey.isUnmarked(multihash)'
  ),
  /** A collection deletes blocks that were requested or stored after it began. */
  'gate-ignores-new-blocks': race(
    'gate',
    'ipfs/embedded/store/garbage.ts',
    'this.#marks = marks',
    'this.#marks = undefined'
  ),
  /** A collection deletes the content of a disk that came from another node. */
  'gate-ignores-origin': bug(
    'gate',
    GATE,
    'if (this.blocker !== undefined && !collectsUnknown) throw',
    'if (this.blocker !== undefined && collectsUnknown === undefined) throw'
  ),
  /** After a loss of the node's index, a collection deletes the content that the trash keeps. */
  'gate-forgets-kept-pins': bug(
    'gate',
    'service/pins/placement/wanted-pins.ts',
    'yield* compare(kept, isKept)',
    'void compare(kept, isKept)'
  ),

  /** `pin rm` of a snapshot also ends the claim of the tree, if the tree has not changed since. */
  'unpin-ends-tree': bug(
    'trees',
    'service/state/pins/claims.ts',
    '!isOfOwner(claim) && !isSuperseded(claim) && !isOfTree(claim)',
    '!isOfOwner(claim) && !isSuperseded(claim)'
  ),
  /** A change that keeps the root, such as a new number of copies or a purge, ends the claim on that root. */
  'switch-releases-kept-root': bug(
    'trees',
    'service/state/trees/tree-writes.ts',
    'if (!rootsOf(current).includes(cid)) this.#release(',
    'this.#release('
  ),

  /** A snapshot publishes its folder. */
  'pin-publishes-tree': bug(
    'privacy',
    'service/pins/requests/pin-privacy.ts',
    "if (holding !== 'private' && !isAsked) return",
    'if (!isAsked) return'
  ),
  /** A block stays public after its last public pin, if a private pin keeps it. */
  'collection-withdraws-nothing': bug(
    'privacy',
    'ipfs/embedded/node.ts',
    'afterCollection: (signal) => publicity.afterCollection(signal)',
    'afterCollection: async () => undefined'
  )
}

/** @throws unless the text of the bug is in the source exactly once */
export function applyBug(source: string, { file, text, replacement }: Patch): string {
  const found = source.split(text).length - 1
  if (found !== 1) throw new Error(`${file} has the text of a planted bug ${found} times, and not once:\n${text}`)
  return source.replace(text, () => replacement)
}

/** Bugs that show only with the faults of the simulated platform. `mutate.ts --bugs` searches for them. */
export const SIMULATED_BUGS: Readonly<Record<string, Bug>> = {
  /** A holder grants a lease half a second before it syncs it. Owners are left out, whose sizes would be wrong too. */
  'lease-not-synced': bug(
    'gate',
    'ipfs/embedded/pinning/leasing.ts',
    'grant(lease).catch(() => undefined)',
    '/^(files|outer)?$/.test(lease.lineage) ? (setTimeout(() => pinner.lease(lease, lease.lineage !== "", stopped).catch(() => 0), 500), 1) : undefined'
  ),
  /** A holder ends a lease without waiting for the cluster to pass its fence. */
  'lease-ends-early': race('gate', 'service/pins/tracker/leases.ts', 'await pass(last, { signal })', 'last')
}
