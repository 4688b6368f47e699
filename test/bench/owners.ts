/**
 * Whether the claims of other owners slow an owner down. One server has 1,000 claims, and another has a million of
 * 10,000 owners. They take turns, so that any other load on the machine hits both alike. Called by `run.ts`.
 *
 * The 1,000 claims belong to 11 owners.
 * One further owner has half of the million claims, and each other one has 50. The servers do not hold these pins. In
 * each of 200 rounds, the large owner and another small owner each list 50 pins, pin by CID, and upload 1,000 bytes.
 * The goal is at most twice the time with a million claims.
 *
 * No two of these claims have the same CID. The claims of a CID are one record, so a pin takes longer if thousands of
 * owners have its content.
 */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { createClient, type QuorateClient } from '@quorate/client'
import { SessionTable } from '@quorate/raft'
import { TokenTable } from '../../packages/service/src/state/access/token-table.ts'
import { PinBatch } from '../../packages/service/src/state/log/pin-batch.ts'
import type { StoredOwner } from '../../packages/service/src/state/owners/stored-owner.ts'
import { openCurrentGeneration } from '../../packages/service/src/state/store/generations.ts'
import { StateStore } from '../../packages/service/src/state/store/state-store.ts'
import { testPin } from '../../packages/service/test/state/fixtures.ts'
import { absentCid } from '../e2e/support/content.ts'
import { cleanUp, Daemon, until } from '../e2e/support/daemon.ts'
import { ABSENT_PEER, withoutRepair } from '../e2e/support/many-pins.ts'
import { printMachine } from './support/machine.ts'
import { cpuMsOf } from './support/process.ts'
import { median, quantile } from './support/statistics.ts'

/** The claims of each owner but one, and the length of a page. The large owner has as many as all others together. */
const CLAIMS_OF_OWNER = 50
const LARGE = 'large'
const FEW_OWNERS = 10
const WARM_UP_ROUNDS = 30
const START_MS = 1_800_000
const GOAL = 2

const nameOf = (number: number): string => `owner-${number}`

/** Applies the commands of the owners to the state of a stopped server, without its log. A peer that does not exist is to hold the content. */
async function fill({ folder }: Daemon, count: number): Promise<void> {
  const name = await openCurrentGeneration(join(folder, 'state'))
  const store = (await StateStore.open(join(folder, 'state', name), name))!
  const owners = new Map<string, StoredOwner>()
  const limits = { quotaBytes: 1e12, maxPins: 1e6, maxCopies: 1 }
  const pin = testPin(0, { replicationFactorMin: 1, replicationFactorMax: 1, allocations: [ABSENT_PEER] })
  const claimsOf = (owner: string) => {
    const claim = (_: unknown, at: number) => ({ pin: { ...pin, cid: absentCid(), name: `pin ${at}` }, bytes: 1000 })
    const claims = Array.from({ length: CLAIMS_OF_OWNER }, claim)
    return { kind: 'owner-claim', owner, claims, isUnlimited: false } as const
  }
  let { totals } = store
  for (let number = 0; number < count; number++) {
    const operations = [nameOf(number), LARGE].flatMap((owner) => [
      ...(owners.has(owner) ? [] : [{ kind: 'owner-create', owner, limits, createdMs: Date.now() } as const]),
      claimsOf(owner)
    ])
    const batch = new PinBatch(totals, new Map(), TokenTable.empty, new SessionTable(), new Map(), new Map(), owners)
    await batch.load(store, operations)
    for (const operation of operations) batch.apply(totals.appliedIndex, operation)
    await store.load(batch.writes())
    for (const [owner, stored] of batch.pins.owners.changed) owners.set(owner, stored!)
    totals = { ...totals, pinCount: batch.pins.pinCount }
  }
  await store.write([], totals)
  await store.flush()
  await store.close()
}

/** A server reads all pins after its start. */
async function untilIdle({ pid, name }: Daemon): Promise<void> {
  const isIdle = async (): Promise<boolean> => {
    const beforeMs = await cpuMsOf([pid!])
    await delay(2000)
    return (await cpuMsOf([pid!])) - beforeMs < 60
  }
  await until(`${name} is idle`, isIdle, START_MS)
}

async function start(daemon: Daemon, owners: number): Promise<void> {
  await daemon.start(['--bootstrap-single']).ready()
  await daemon.stop()
  await fill(daemon, owners)
  await daemon.start().ready(START_MS)
  await untilIdle(daemon)
  const shown = await Array.fromAsync(daemon.client.owners())
  const claims = shown.reduce((sum, { pins }) => sum + pins, 0)
  assert.equal(claims, 2 * CLAIMS_OF_OWNER * owners)
  console.log(`  ${daemon.name}: ${shown.length} owners with ${claims} claims`)
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await work()
  return performance.now() - startMs
}

const add = async (client: QuorateClient, noPin: boolean): Promise<string> =>
  (await Array.fromAsync(client.add([{ path: 'file', content: randomBytes(1000) }], { noPin }))).at(-1)!.cid!

/** Each returns milliseconds. A new pin is removed and purged afterwards, so that the number of claims stays. */
const MEASURES: Readonly<Record<string, (client: QuorateClient, daemon: Daemon) => Promise<number>>> = {
  'the first page': (client) =>
    timed(async () => {
      // A server that was held up during its scan ends the page early. The time then includes asking for the rest.
      let after: string | undefined
      for (let limit = CLAIMS_OF_OWNER; limit > 0; ) {
        const { pins, next } = await client.searchPins({ limit, after })
        limit -= pins.length
        assert.ok(limit === 0 || next !== undefined, `the owner lacks ${limit} pins`)
        after = next
      }
    }),

  async 'a pin by CID'(client, daemon) {
    const cid = await add(daemon.client, true)
    const ms = await timed(() => client.pin(cid))
    assert.ok(
      (await Array.fromAsync(client.sizes.list({ cids: [cid] })))[0]?.bytes !== undefined,
      'the pin is still pending'
    )
    await remove(client, cid)
    return ms
  },

  async 'an upload'(client) {
    const startMs = performance.now()
    const cid = await add(client, false)
    const ms = performance.now() - startMs
    await remove(client, cid)
    return ms
  }
}

async function remove(client: QuorateClient, cid: string): Promise<void> {
  await client.unpin(cid)
  await Array.fromAsync(client.purgePins({ cids: [cid] }))
}

export async function runOwnersBench(owners = 10_000, rounds = 200): Promise<void> {
  console.log('owners: one server with few claims, and one with many')
  await printMachine(tmpdir())
  const daemons = await Promise.all(['few', 'many'].map((name) => Daemon.init({ name, env: withoutRepair })))
  const counts = [FEW_OWNERS, owners]
  try {
    for (const [side, daemon] of daemons.entries()) await start(daemon, counts[side]!)
    const times = new Map<string, [few: number[], many: number[]]>()
    const loads: number[] = []
    for (let round = -WARM_UP_ROUNDS; round < rounds; round++) {
      for (const side of round % 2 === 0 ? [0, 1] : [1, 0]) {
        const daemon = daemons[side]!
        // Another owner in each round, so that its records are not in a cache.
        for (const owner of [nameOf(((round + WARM_UP_ROUNDS) * 7919) % counts[side]!), LARGE]) {
          const { token } = await daemon.client.tokenCreate({ role: 'pin', owner })
          const client = createClient({ baseUrl: daemon.api, token })
          for (const [what, measure] of Object.entries(MEASURES)) {
            const row = `${what}, ${owner === LARGE ? 'the large owner' : 'a small owner'}`
            const ms = await measure(client, daemon)
            if (!times.has(row)) times.set(row, [[], []])
            if (round >= 0) times.get(row)![side]!.push(ms)
          }
        }
      }
      loads.push(loadavg()[0]!)
    }
    const shown = (ms: readonly number[]): string => `${median(ms).toFixed(2)} ms (p90 ${quantile(ms, 0.9).toFixed(2)})`
    for (const [row, [few, many]] of times) {
      const ratio = median(many) / median(few)
      const verdict = `${ratio.toFixed(2)} times as long, goal ${GOAL}${ratio > GOAL ? ', missed' : ''}`
      console.log(`  ${row}: ${shown(few)} with few claims, ${shown(many)} with many: ${verdict}`)
    }
    console.log(`  medians of ${rounds} rounds, at a load average of ${median(loads).toFixed(1)}`)
  } finally {
    await cleanUp(daemons)
  }
}
