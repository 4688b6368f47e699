/** Single commands on the real state, for the tests of the code that adds and removes claims. */

import type { TestContext } from 'node:test'
import type { Pin } from '@quorate/client/api'
import type { Claimant } from '@quorate/ports'
import { encodeOperation, type Operation } from '../../../src/state/log/ops.ts'
import type { StoredName } from '../../../src/state/names/stored-name.ts'
import type { ClaimRemoval } from '../../../src/state/takedown/erase-ops.ts'
import { openServer } from '../../pins/single-server.ts'
import { testCid, testPin } from '../fixtures.ts'
import { NO_LIMITS } from '../owner-fixtures.ts'

export const [A, B, C, D] = [1, 2, 3, 4].map(testCid) as [string, string, string, string]
export const REMOVAL = { removedAtMs: 1000, keptUntilMs: 9000, by: 'x' }

export const copies = (min: number, max = min) => ({ replicationFactorMin: min, replicationFactorMax: max })
export const pinOf = (cid: string, changes: Partial<Pin> = {}): Pin => testPin(0, { cid, ...changes })

export const claim = (cid: string, changes: Partial<Pin> = {}, claimant: Claimant = 'operators') =>
  ({ kind: 'pin', pin: pinOf(cid, changes), scope: { claimant } }) as const

export const unpin = (cid: string, claimant: Claimant = 'operators', removal: Partial<typeof REMOVAL> = {}) =>
  ({ kind: 'unpin', cid, scope: { claimant }, removal: { ...REMOVAL, ...removal } }) as const

export const replace = (old: string, successor: string, claimant: Claimant = 'operators') =>
  ({ kind: 'replace', old, successor, pin: pinOf(successor), scope: { claimant }, removal: REMOVAL }) as const

export const protect = (cid: string, isProtected = true) => ({ kind: 'protect', cid, protected: isProtected }) as const

export const addOwner = (limits = {}): Operation => ({
  kind: 'owner-create',
  owner: 'a',
  limits: { ...NO_LIMITS, ...limits },
  createdMs: 5
})

export const ownerClaim = (cid: string, changes: Partial<Pin> = {}): Operation => ({
  kind: 'owner-claim',
  owner: 'a',
  claims: [{ pin: pinOf(cid, changes), bytes: 1 }],
  isUnlimited: false
})

/** Claims of mirrors on one CID. Each takes 60 kB, and the stored pin takes another 60 kB. */
export const largeClaims = (cid: string, count: number) =>
  Array.from({ length: count }, (_none, at) => claim(cid, LARGE, `mirror:${at}`))
export const LARGE = { metadata: { large: 'x'.repeat(60_000) } }

export const erase = (cid: string, endings: readonly ClaimRemoval[] = [{ cid }]): Operation[] => [
  { kind: 'erase-begin', denial: { cid, path: '', reason: '', by: 'admin', deniedAtMs: 1000 }, endings: [] },
  { kind: 'erase', erased: cid, endings: [...endings], isComplete: true, isRepeat: false }
]

/** The two commands that give a tree a new version, which every peer holds. */
export function treeVersion(head: { tree: string; revision: number }, root: string, outer?: string): Operation[] {
  const staged = { root, outer, ...copies(-1), timestampMs: 1, allocations: [], from: [] }
  const rest = { bytes: 1, freedBytes: 0, expiresAtMs: undefined, isUnlimited: false, editIds: [], releases: [] }
  return [
    { kind: 'tree-stage', ...head, staged },
    { kind: 'tree-switch', ...head, root, outer, ...rest }
  ]
}

/** A name that points to a CID. Its ID is its label without slashes. */
export const nameOf = (label: string, cid: string, revision = 0): StoredName => ({
  ...{ id: label.replace('/', ''), label, keyType: 'ed25519', key: Uint8Array.of(1), isImported: false },
  ...{ createdMs: 1, revision, highestSequence: 1n },
  published: {
    ...{ value: `/ipfs/${cid}`, sequence: 1n, record: Uint8Array.of(1) },
    ...{ ttlMs: 1, lifetimeMs: 1, publishedMs: 1, expiresAtMs: 2 }
  }
})
export const addName = (label: string, cid: string): Operation => ({ kind: 'name-create', name: nameOf(label, cid) })

export async function openWrites(t: TestContext) {
  const server = await openServer(t)
  // A failed read barrier describes the quorum, and the single server has no connections to describe.
  server.consensus.quorum = () => ''
  /** Applies each command in a batch of its own. Returns `ok`, or the codes of the refusals. */
  async function attempt(...operations: readonly Operation[]): Promise<string> {
    const codes: string[] = []
    for (const operation of operations) {
      const { result } = await server.raft.propose(encodeOperation(operation))
      if (!result.ok) codes.push(result.code)
      else if (result.kind === 'claims') codes.push(...result.refusals.map(({ code }) => code))
    }
    return codes.join() || 'ok'
  }
  return {
    ...server,
    attempt,
    async apply(...operations: readonly Operation[]): Promise<void> {
      const codes = await attempt(...operations)
      if (codes !== 'ok') throw new Error(`a command was refused: ${codes}`)
    },
    /** Returns the claimants of each CID, separated by spaces. */
    stored: (...cids: readonly string[]): Promise<string[]> =>
      Promise.all(
        cids.map(async (cid) => (await server.state.claims(cid))?.claims.map((one) => one.claimant).join(' ') ?? '')
      ),
    entry: async (cid: string) => (await server.state.withEntry(cid)).entry
  }
}
