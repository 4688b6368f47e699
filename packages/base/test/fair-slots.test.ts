import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { FairSlots } from '../src/fair-slots.ts'

it('lets users take turns, also after failures', async () => {
  const slots = new FairSlots(1, 1)
  let order = ''
  const fail = async (user: string) => {
    await turn()
    order += user
    throw new Error(user)
  }
  await Promise.allSettled([...'aaaabbc'].map((user) => slots.run(user, () => fail(user))))
  assert.equal(order, 'abcabaa')
})
