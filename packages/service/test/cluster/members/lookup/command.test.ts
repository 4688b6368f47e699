/** `exec=`, and how `retry_join` uses it. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import type { JoinOutcome } from '@quorate/client/api'
import { parseLookup } from '../../../../../config/src/addresses/join-lookup.ts'
import { temporaryFolder } from '../../../../../config/test/temporary-folder.ts'
import { JoinErrors } from '../../../../src/cluster/members/join-errors.ts'
import { joinGroups } from '../../../../src/cluster/members/join-groups.ts'
import { keepJoined } from '../../../../src/cluster/members/keep-joined.ts'
import { type CommandOptions, commandAddresses } from '../../../../src/cluster/members/lookup/command.ts'
import { joinFound } from '../../../../src/cluster/members/lookup/join-found.ts'
import { silent, until } from '../../consensus/fakes.ts'

const usual = { env: { PATH: process.env.PATH }, signal: new AbortController().signal }

function run(command: string, options: Partial<CommandOptions> = {}): Promise<readonly string[]> {
  const lookup = parseLookup(`exec=${command}`)
  assert.ok(lookup.kind === 'exec')
  return commandAddresses(lookup, { ...usual, ...options })
}

function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0)
    // An orphan stays in the list of processes until the system collects it.
    return !existsSync('/proc') || !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'))
  } catch {
    return false
  }
}

const refuseAll = async (addresses: readonly string[]): Promise<JoinOutcome> => ({
  joined: 0,
  errors: addresses.map((address) => ({ address, error: 'refused' }))
})

describe('exec=', () => {
  it('reads addresses between spaces, line breaks and commas', async () => {
    const found = await run(String.raw`printf '10.0.0.1\t[::1]:9\r\nnode-a,/dns4/b/tcp/1\n'`)
    assert.deepEqual(found, ['10.0.0.1', '[::1]:9', 'node-a', '/dns4/b/tcp/1'])
  })

  it('starts no shell', async (t) => {
    const file = join(await temporaryFolder(t), 'made')
    await assert.rejects(run(`echo a > ${file}`), /word 2 of the output is not an address/)
    assert.equal(existsSync(file), false)
  })

  it('passes on the variables, but not the secrets of the node', async () => {
    const env = { ...usual.env, CLOUD: 'cloud', CLUSTER_SECRET: 'one', CLUSTER_WAN_SECRET: 'two' }
    assert.deepEqual(await run(`sh -c 'echo $CLOUD $CLUSTER_SECRET $CLUSTER_WAN_SECRET'`, { env }), ['cloud'])
  })

  it('says why it has no addresses', async (t) => {
    await assert.rejects(run('true'), /printed no address/)
    await assert.rejects(run(`sh -c 'echo 10.0.0.1; exit 3'`), /ended with exit code 3/)
    const folder = await temporaryFolder(t)
    await assert.rejects(run(join(folder, 'missing')), /cannot run \S+missing: there is no such program/)
    await assert.rejects(run(folder), /not executable/)
    await assert.rejects(run('yes 10.0.0.1'), /printed more than 1048576 bytes/)
    await assert.rejects(run('sleep 600', { timeoutMs: 10 }), /did not end within 10ms/)
  })

  it('ends the children of a script when the node stops, and when the script ends', async (t) => {
    const file = join(await temporaryFolder(t), 'pid')
    const stopping = new AbortController()
    const running = run(`sh -c 'sleep 600 & echo $! > ${file}; wait'`, { signal: stopping.signal })
    await until(() => existsSync(file) && readFileSync(file, 'utf8').endsWith('\n'))
    stopping.abort()
    await assert.rejects(running, { name: 'AbortError' })
    await until(() => !isRunning(Number(readFileSync(file, 'utf8'))))

    const [left = ''] = await run(`sh -c 'sleep 600 & echo pid$!'`)
    await until(() => !isRunning(Number(left.slice(3))))
  })
})

describe('a lookup in retry_join', () => {
  it('counts as a failed attempt, and is named without its arguments', async (t) => {
    const retryJoin = ['a', `exec=sh -c 'echo hidden >&2; echo b' hidden`]
    const errors = new JoinErrors(retryJoin)
    const pool = {
      join: refuseAll,
      isAlone: () => true,
      clusterId: () => undefined,
      noteLookup: (label: string, outcome: JoinOutcome) => void errors.note([label], outcome)
    }
    const joining = keepJoined(pool, { startJoin: [], retryJoin, retryIntervalMs: 1, retryMax: 1 }, silent)
    await once(joining.failed, 'abort')
    const error = 'no node answers at the addresses that were found: b: refused'
    assert.equal(joining.failed.reason.message, `max join retry exhausted, exiting: a: refused; exec=sh …: ${error}`)
    t.mock.method(performance, 'now', () => Number.MAX_VALUE)
    assert.deepEqual(errors.list()[1], { address: 'exec=sh …', error })
  })

  it('joins only some of many addresses', async () => {
    const outcome = await joinFound({ join: refuseAll }, 'exec=seq -f node%g 1000', usual)
    assert.match(outcome.errors[0]?.error ?? '', /(node\d+: refused; ){3}and 29 more$/)
  })

  it('is refused where APIs and peers name addresses', async (t) => {
    const file = join(await temporaryFolder(t), 'made')
    const gossip = { join: () => assert.fail('nothing is dialled'), isOwnAddress: () => false }
    const { joined, errors } = await joinGroups(gossip, [`exec=touch ${file}`], {})
    assert.equal(joined, 0)
    assert.equal(errors[0]?.address, 'exec=touch …')
    assert.match(errors[0].error, /work only in --retry-join/)
    assert.equal(existsSync(file), false)
  })
})
