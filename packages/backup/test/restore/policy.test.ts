/** The order in which a restore applies the policy of a backup, and when it refuses. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { ClusterPolicy } from '@quorate/client/api'
import type { Manifest } from '../../src/format/manifest.ts'
import type { RestoreDestination } from '../../src/ports.ts'
import { type PolicyOptions, restorePolicy } from '../../src/restore/policy.ts'

const backup = { extras: { policy: { private: true, close_apis: true, keep_removed_ms: 1000 } } } as Manifest

async function stepsFor(given: Partial<ClusterPolicy>, options: PolicyOptions = {}): Promise<string[]> {
  const current = { chosen: {}, kuboPeers: [], members: [], ...given }
  const steps: string[] = []
  const policy: RestoreDestination['policy'] = {
    get: async () => current,
    async tighten({ closeApis }) {
      steps.push(closeApis ? 'closed' : 'private')
      return current
    },
    createAdminToken: async () => 'token'
  }
  const all = { onAdminToken: async (token: string) => void steps.push(token), ...options }
  const { finish } = await restorePolicy({ policy } as RestoreDestination, backup, all, new AbortController().signal)
  steps.push('content')
  await finish()
  return steps
}

it('makes the cluster private before the content, and closes it after the caller has a token', async () => {
  assert.deepEqual(await stepsFor({}), ['private', 'content', 'token', 'closed'])
})

it('leaves a cluster alone that is strict enough, or if the policy is skipped', async () => {
  assert.deepEqual(await stepsFor({ isPrivate: true, closeApis: true, keepRemovedMs: 2000 }), ['content'])
  assert.deepEqual(await stepsFor({}, { skipsPolicy: true }), ['content'])
})

it('does not overrule an admin for the sake of a few pins', async () => {
  const [chosen, options] = [{ isPrivate: false }, { select: ['photos'] } as PolicyOptions]
  await assert.rejects(stepsFor({ chosen }, options), /an admin has chosen.*--skip-policy/)
  assert.equal((await stepsFor({}, options))[0], 'private')
  assert.equal((await stepsFor({ chosen }))[0], 'private')
})

it('gives the content of a private cluster only to a Kubo that was admitted', async () => {
  const members = [{ id: 'a', name: 'one', hasKubo: true, error: '' }]
  await assert.rejects(stepsFor({ members }), /--admit-kubo a/)
  assert.equal((await stepsFor({ members, kuboPeers: ['a'] }))[0], 'private')
})
