import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Pin } from '@quorate/client/api'
import type { KeptLookUp, Member } from '@quorate/ports'
import {
  type CopiesConfirmedComponents,
  reasonToAwaitCheck,
  reasonToKeep
} from '../../../src/pins/placement/copies-confirmed.ts'
import { LINEAGE } from '../../../src/state/pins/marks.ts'
import { staticMembers } from '../../cluster/members/static-members.ts'
import { testCid, testPin } from '../../state/fixtures.ts'

const never = new AbortController().signal
const KEPT = { untilMs: 1, mode: 'recursive' } as const
const metadata = { [LINEAGE]: 'files' }
const pinOn = (...allocations: string[]) => testPin(1, { allocations })
const treeOn = (...allocations: string[]) => testPin(2, { allocations, metadata })

type Setting = Partial<Awaited<ReturnType<KeptLookUp>> & Omit<CopiesConfirmedComponents, 'versions'>> & {
  readonly versions?: Partial<CopiesConfirmedComponents['versions']>
}

/**
 * Decides about the copy of an old root of a tree on peer `a`. All holders report their copies, but none has verified
 * its copy. So the result is `check N` if the copy waits only for a check of `testCid(N)`.
 */
async function decide({ pin, kept, latest, versions, ...parts }: Setting) {
  const components: CopiesConfirmedComponents = {
    id: 'a',
    holdsPins: true,
    lookUp: async () => ({ pin, kept, latest }),
    caughtUp: async () => undefined,
    statusAt: async () => ({ status: 'pinned' }),
    checkAt: async () => ({ state: 'fetching', detail: '' }) as const,
    versions: {
      lineagesOf: async () => [],
      of: () => undefined,
      advance: async () => false,
      roomFor: async () => undefined,
      ...versions
    },
    sizeOf: async () => undefined,
    unchecked: async ({ cid }) => `check ${cid === testCid(1) ? 1 : 2}`,
    ...parts
  }
  const reason = await reasonToKeep(components, testCid(1), never, testPin(1, { metadata }))
  return typeof reason === 'string' && !reason.startsWith('check') ? 'waits' : (reason ?? 'goes')
}

describe('a copy that the tracker wants to remove', () => {
  const storingOf = () => 'counted' as const
  const cases: Record<string, [Setting, unknown]> = {
    'is retained with its removed pin': [{ kept: KEPT, latest: treeOn('b') }, KEPT],
    'is retained although other peers have it again': [{ kept: KEPT, pin: pinOn('b') }, KEPT],
    'stays if every peer holds the pin': [{ pin: pinOn() }, 'waits'],
    'waits for a check of its moved pin': [{ pin: pinOn('b'), latest: treeOn('a') }, 'check 1'],
    'waits for a holder that does not answer': [{ pin: pinOn('b'), statusAt: async () => assert.fail() }, 'waits'],
    'of a storing member may rely on storing members': [{ pin: pinOn('b'), storingOf }, 'check 1'],
    'waits for a storing member whose copy counts': [
      { pin: pinOn('b'), storingOf, statusAt: async () => ({ status: 'pinning' }) },
      'waits'
    ],
    'goes if its tree is sharded': [{ latest: { ...treeOn(), type: 'meta-pin' } }, 'goes'],
    'waits for a check of its tree on a client without pins': [{ latest: treeOn(), holdsPins: false }, 'check 2']
  }
  for (const [title, [setting, expected]] of Object.entries(cases))
    it(title, async () => assert.deepEqual(await decide(setting), expected))
})

describe('the last complete version of a tree', () => {
  const latest = treeOn('a')
  const advance = async () => true
  const roomFor = async () => 100
  const cases: Record<string, [Setting, unknown]> = {
    'goes when this peer has the current root': [{ latest, versions: { advance } }, 'goes'],
    'is retained after that if the trash has it': [{ latest, kept: KEPT, versions: { advance } }, KEPT],
    'stays until then even if the trash has it': [{ latest, kept: KEPT }, 'waits'],
    'is an ordinary pin while it is the current root': [{ latest: pinOn('a'), kept: KEPT }, KEPT],
    'goes if it is the current root and has no pin': [{ latest: pinOn('b') }, 'goes'],
    'waits for a check if the tree has moved': [{ latest: treeOn('b'), versions: { advance } }, 'check 2'],
    'waits for a check on a client without pins': [{ latest: treeOn(), holdsPins: false }, 'check 2'],
    'makes room for a root of unknown size after a check': [{ latest, versions: { roomFor } }, 'check 2'],
    'stays if only one of its lineages has advanced': [
      { latest, versions: { lineagesOf: async () => ['files', 'outer'], advance: async (one) => one === 'files' } },
      'waits'
    ]
  }
  for (const [title, [setting, expected]] of Object.entries(cases))
    it(title, async () => {
      const versions = { lineagesOf: async () => ['files'], ...setting.versions }
      assert.deepEqual(await decide({ ...setting, versions }), expected)
    })
})

describe('the check by another holder', () => {
  const storing = { storing: 'counted' } as const
  const idle = { holdsPins: false }
  /** Peer `a` has lost blocks of its copy. Every check fails. */
  const cases: Record<string, [Pin, Record<string, Partial<Member>>, goes: boolean, asked: string]> = {
    'is needed for a damaged copy of a moved pin': [pinOn('b'), {}, false, 'b'],
    'is needed for a damaged copy of a tree': [treeOn(), { c: idle }, false, 'b'],
    'is asked of an allocated peer that has stopped holding pins': [pinOn('c'), { c: idle }, false, 'c'],
    'cannot come from a storing member': [pinOn('b'), { b: storing }, false, ''],
    'is needed by a storing member if a full member holds the pin': [pinOn('b'), { a: storing }, false, 'b'],
    'is not needed among storing members': [pinOn('b'), { a: storing, b: storing }, true, '']
  }
  for (const [title, [pin, changes, ...expected]] of Object.entries(cases))
    it(title, async () => {
      const all = staticMembers('a', 'b', 'c')
      let asked = ''
      const parts: Parameters<typeof reasonToAwaitCheck>[0] = {
        id: 'a',
        members: { ...all, list: () => all.list().map((member) => ({ ...member, ...changes[member.id] })) },
        contentAt: async () => ['collected'],
        statusAt: async () => ({ status: 'pinned' }),
        async checkAt(peer) {
          asked += peer
          return { state: 'failed', detail: '' }
        }
      }
      assert.deepEqual([(await reasonToAwaitCheck(parts, pin, 0, never)) === undefined, asked], expected)
    })
})
