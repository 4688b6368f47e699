/** How the rules of the cluster change, how they follow the members' files, and when a peer obeys them. */

import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import type { PolicyRules } from '@quorate/client/api'
import { defaultDocument } from '../../../../config/src/document.ts'
import { readDocument } from '../../../../config/src/load.ts'
import { ipfsClusterSecret } from '../../../../config/test/ipfs-cluster-folder.ts'
import { temporaryFolder } from '../../../../config/test/temporary-folder.ts'
import { PeerPolicy } from '../../../src/cluster/access/peer-policy.ts'
import { rulesFromFiles } from '../../../src/features/policy/from-files.ts'
import { Learner } from '../../../src/features/policy/learner.ts'
import { type ClusterRules, changedRules, NO_RULES } from '../../../src/state/policy/stored-policy.ts'
import { silent } from '../../cluster/consensus/fakes.ts'

const { signal } = new AbortController()
const LOOSE = { isPrivate: false, closeApis: false, keepRemovedMs: 0 }
const STRICT = { isPrivate: true, closeApis: true, keepRemovedMs: 1000 }

describe('the rules in the state', () => {
  const change = (old: ClusterRules, source: string, rules: PolicyRules) =>
    changedRules(old, { ...rules, source, kuboPeers: [] })

  it('are loosened only by an admin', () => {
    const strict = change(change(NO_RULES, 'files', LOOSE), 'files', STRICT)
    for (const source of ['files', 'backup'])
      assert.deepEqual(change(strict, source, LOOSE), { ...NO_RULES, ...STRICT })
    assert.partialDeepStrictEqual(change(strict, 'admin', LOOSE), LOOSE)
  })

  it('follow a backup, but not the files, once an admin has chosen them', () => {
    const chosen = change(NO_RULES, 'admin', { isPrivate: false })
    assert.partialDeepStrictEqual(change(chosen, 'files', STRICT), { ...STRICT, isPrivate: false })
    assert.partialDeepStrictEqual(change(chosen, 'backup', STRICT), STRICT)
  })
})

describe('the rules from the files', () => {
  const [strict, loose] = [STRICT, LOOSE].map((file) => ({ file, learned: LOOSE }))
  const fresh = { file: LOOSE, learned: {} }
  type Reports = Parameters<typeof rulesFromFiles>[1]
  const derive = (servers: Reports, clients: Reports = []) => rulesFromFiles({}, servers, async () => clients)

  it('are private if all members are, closed if all servers are, and keep the longest', async () => {
    assert.deepEqual(await derive([strict, strict], [strict]), STRICT)
    assert.deepEqual(await derive([strict, strict], [loose]), { ...STRICT, isPrivate: false })
    assert.deepEqual(await derive([loose, strict]), { ...LOOSE, keepRemovedMs: 1000 })
  })

  it('stay undecided while they depend on a silent member', async () => {
    assert.deepEqual(await derive([strict], [undefined]), { ...STRICT, isPrivate: undefined })
    assert.deepEqual(await derive([strict, undefined]), { keepRemovedMs: 1000 })
    assert.equal((await derive([strict], [undefined, loose])).isPrivate, false)
  })

  it('ignore new members, unless all are new', async () => {
    assert.deepEqual(await derive([strict, fresh], [fresh]), STRICT)
    assert.deepEqual(await derive([fresh]), LOOSE)
  })

  it('carry on the policy that a server has from its former cluster', async () => {
    assert.deepEqual(await derive([loose, { file: LOOSE, learned: STRICT }]), STRICT)
  })
})

describe('the policy of a peer with a default file', () => {
  async function open(folder: string, isMember: boolean): Promise<PeerPolicy> {
    const env = { CLUSTER_SECRET: ipfsClusterSecret }
    const policy = new PeerPolicy(readDocument(defaultDocument({ kind: 'embedded' }), folder, env, 'file'), silent)
    await policy.load(isMember)
    return policy
  }

  it('is private for a new peer, also after it has joined, and the own file for an upgraded one', async (test) => {
    const folder = await temporaryFolder(test)
    for (const isMember of [false, true]) assert.equal((await open(folder, isMember)).isPrivate, true)
    assert.deepEqual((await open(await temporaryFolder(test), true)).obeyed, LOOSE)
  })

  it('is private after the peer has left a public cluster, and if its file is damaged', async (test) => {
    const [left, damaged] = [await temporaryFolder(test), await temporaryFolder(test)]
    await open(left, true)
    assert.equal((await open(left, false)).isPrivate, true)
    await writeFile(join(damaged, 'policy.json'), '{')
    assert.equal((await open(damaged, true)).isPrivate, true)
  })

  it('becomes stricter at once, and looser only when the leader confirms that', async (test) => {
    const folder = await temporaryFolder(test)
    const policy = await open(folder, true)
    const confirmed = Promise.withResolvers<ClusterRules>()
    const learner = new Learner({ id: 'a', policy, loggerFor: () => silent }, () => confirmed.promise)
    test.after(() => learner.stop())
    learner.hear({ ...NO_RULES, ...STRICT })
    assert.deepEqual(policy.obeyed, STRICT)
    learner.hear({ ...NO_RULES, ...LOOSE })
    await policy.whenObeyed(signal)
    assert.deepEqual([policy.obeyed, (await open(folder, true)).obeyed], [STRICT, STRICT])
    confirmed.resolve({ ...NO_RULES, ...LOOSE })
    await learner.idle(signal)
    assert.deepEqual([policy.obeyed, (await open(folder, true)).obeyed], [LOOSE, LOOSE])
  })
})
